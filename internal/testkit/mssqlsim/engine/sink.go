package engine

import (
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
)

// Column is a column of a result set.
type Column struct {
	Name string
	Type value.Type
}

// NoCount is the row count of a statement that reports none: under SET NOCOUNT ON, or after an error.
const NoCount int64 = -1

// Command is the kind of a statement, with the number that the wire protocol uses.
type Command uint16

// The commands.
const (
	CommandOther   Command = 0xFD
	CommandSelect  Command = 0xC1
	CommandInsert  Command = 0xC3
	CommandDelete  Command = 0xC4
	CommandUpdate  Command = 0xC5
	CommandExecute Command = 0xE0
)

// TransactionChange is an event in a session's transaction, with the number that the wire protocol uses.
type TransactionChange uint8

// The changes.
const (
	TransactionBegun      TransactionChange = 8
	TransactionCommitted  TransactionChange = 9
	TransactionRolledBack TransactionChange = 10
)

// Sink receives the response to a request, in a real server's order. For each statement: Columns, a Row for each row and
// Done; or only Done; or an Error.
type Sink interface {
	Columns(columns []Column)
	Row(values []any)
	Done(command Command, rows int64)
	Error(err *sqlerr.Error)
	Transaction(change TransactionChange)
	ReturnStatus(status int32)
}
