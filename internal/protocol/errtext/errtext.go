// Package errtext adds the server's message to the text of an error whose driver has left it out.
//
// go-mssqldb gives all fatal errors of SQL Server the same text, and only wraps the server's own error. The stores cannot
// replace such an error, because programs find the driver's type in exported fields.
package errtext

import (
	"errors"
	"strings"
)

// fatal is the whole text of go-mssqldb's ServerError.
const fatal = "SQL Server had internal error"

// serverError stands for go-mssqldb's Error. Importing that type would link the driver into every program.
type serverError interface {
	error
	SQLErrorMessage() string
}

// Of returns the text of err, including the server's message.
func Of(err error) string {
	text := err.Error()
	return text + omitted(text, err)
}

// Omitted returns what [Of] appends to the text of err, which is usually nothing.
func Omitted(err error) string { return omitted(err.Error(), err) }

func omitted(text string, err error) string {
	if !strings.Contains(text, fatal) {
		return "" // a wrapper may have removed the message on purpose
	}

	reported, ok := errors.AsType[serverError](err)
	if !ok || strings.Contains(text, reported.SQLErrorMessage()) {
		return ""
	}
	return ": " + reported.SQLErrorMessage()
}
