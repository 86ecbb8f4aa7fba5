package sqlerr

import "fmt"

// Scope says what an error ends if no TRY catches it and XACT_ABORT is off.
type Scope uint8

// The scopes, from the smallest.
const (
	// EndsStatement means that the statement is rolled back, but the batch continues.
	EndsStatement Scope = iota
	// EndsBatch means that the batch ends, but an open transaction stays open.
	EndsBatch
	// EndsTransaction means that the batch ends and the transaction is rolled back. If a TRY catches the error, the
	// transaction stays open, but can only be rolled back.
	EndsTransaction
	// EndsCompilation is like EndsBatch, but the error is raised while a statement is compiled, so no TRY in the same
	// batch catches it.
	EndsCompilation
	// EndsSession means that the connection is closed. No TRY catches it.
	EndsSession
)

// Error is one error message of the server.
type Error struct {
	Number   int32
	Severity uint8
	State    uint8
	Text     string
	Scope    Scope
	Line     int32 // 1-based line of the batch, 0 before it is known
}

func (e *Error) Error() string {
	return fmt.Sprintf("Msg %d, Level %d, State %d, Line %d: %s", e.Number, e.Severity, e.State, e.Line, e.Text)
}

// Is lets errors.Is compare errors by number.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Number == e.Number
}

// New returns an error of severity 16 and state 1 that ends its statement.
func New(number int32, format string, args ...any) *Error {
	return &Error{Number: number, Severity: 16, State: 1, Text: fmt.Sprintf(format, args...)}
}

// With returns a copy with another severity and state.
func (e Error) With(severity, state uint8) *Error {
	e.Severity, e.State = severity, state
	return &e
}

// Ends returns a copy with another scope.
func (e Error) Ends(scope Scope) *Error {
	e.Scope = scope
	return &e
}

// At returns a copy with a line, unless it has one.
func (e Error) At(line int) *Error {
	if e.Line == 0 {
		e.Line = int32(line)
	}
	return &e
}

// NumberUnsupported is the number of all errors for T-SQL that SQL Server supports and the simulator does not. User
// errors have numbers in this range, so no error of a real server can be mistaken for it.
const NumberUnsupported = 59001

// Unsupported refuses T-SQL that the simulator does not support. It is always raised before any part of the batch has
// run, and no TRY catches it.
func Unsupported(format string, args ...any) *Error {
	return New(NumberUnsupported, "not supported by the simulator: "+format, args...).Ends(EndsCompilation)
}
