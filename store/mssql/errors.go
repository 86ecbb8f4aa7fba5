package mssql

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/internal/servererr"
)

// meaningOf looks an error up in the tables.
func meaningOf(err error) servererr.Meaning {
	if oldDriverName(err) {
		return servererr.Wrong(`the application's pool does not know parameters such as @p1: open it with the driver name "sqlserver", not "mssql"`)
	}
	reported := all(err)
	if meaning, known := reported.meaning(); known {
		return meaning
	}
	if _, handshake := errors.AsType[*handshakeError](err); !handshake || len(reported) > 0 || transport(err) {
		if hungUpInHandshake(err) {
			return handshakeCut
		}
		return servererr.Meaning{}
	}
	for _, row := range handshakeMeanings {
		if strings.Contains(err.Error(), row.text) {
			return row.Meaning
		}
	}
	return handshakeFailed
}

// hungUpInHandshake reports whether a connection has ended during the handshake of TLS, and not by a time limit.
func hungUpInHandshake(err error) bool {
	text := fmt.Sprint(err) // the driver keeps only the text of the cause
	return strings.Contains(text, "TLS Handshake failed") && !strings.Contains(text, "timeout")
}

// oldDriverName reports whether database/sql has refused the arguments of a statement. Under the name "mssql" the driver
// counts only older kinds of placeholder. The error has no type.
func oldDriverName(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		if strings.HasPrefix(err.Error(), "sql: expected ") && strings.Contains(err.Error(), " arguments, got ") {
			return true
		}
	}
	return false
}

// all returns the numbers of all errors in an answer. The important one may be at any position.
func all(err error) (list numbers) {
	if answer, ok := errors.AsType[mssqldb.Error](err); ok {
		for _, one := range append([]mssqldb.Error{answer}, answer.All...) {
			list = append(list, number(one))
		}
	}
	return list
}

func (reported numbers) has(of numbers) bool {
	return slices.ContainsFunc(reported, func(n int32) bool {
		if n != busyCreating {
			n = min(n, ofUsers)
		}
		return slices.Contains(of, n)
	})
}

// meaning returns that of the first row of the table that has one of the numbers.
func (reported numbers) meaning() (_ servererr.Meaning, known bool) {
	for _, row := range meanings {
		if reported.has(row.numbers) {
			return row.Meaning, true
		}
	}
	return servererr.Meaning{}, false
}

// unknown reports whether the server has refused a statement with errors that are not in the table. A severity above 16
// is trouble of the server itself, and does not count.
func unknown(err error) bool {
	_, known := all(err).meaning()
	answer, ok := errors.AsType[mssqldb.Error](err)
	return ok && !known && answer.Class <= 16 && !transport(err)
}

// mayBeOneClaim reports whether a shared statement has failed for a reason that need not concern all of
// its claims: a locked row, a lost race for a name, a text that a trigger refuses, the statement's hints, or an unknown
// error.
func mayBeOneClaim(err error) bool {
	reported, kind := all(err), meaningOf(err).Kind
	return reported.has(duplicates) || reported.has(hints) || kind == servererr.Contention || kind == servererr.Configuration || unknown(err)
}

// lostRace reports whether another session has inserted the row first. XACT_ABORT has then rolled the batch back. That is
// common for a contended name. The session is not reset then, because a reset would drop its prepared batches.
func lostRace(err error) bool { return all(err).has(duplicates) }

// spoilt reports whether the connection must not be used again. Connections of the same age are then suspect too.
//
// Only contention and a wrong configuration show that a session works. After any other error the server may refuse
// everything on this connection, and accept a new one: it has moved, or the session's token has expired.
func spoilt(err error) bool {
	reported, kind := all(err), meaningOf(err).Kind
	works := kind == servererr.Contention || kind == servererr.Configuration
	return transport(err) || reported.has(brokenTransaction) || len(reported) > 0 && !works
}

// transport reports whether the connection itself has failed.
func transport(err error) bool {
	return errors.As(err, new(net.Error)) || errors.As(err, new(mssqldb.StreamError)) || errors.As(err, new(mssqldb.ServerError)) ||
		errors.Is(err, driver.ErrBadConn) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed)
}
