package dialect

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
)

// ErrDisconnected marks the error of a transaction that could not begin because its connection has failed or was
// refused. It has no class, because mutex.IsLockError is false for the errors of the application's own pool.
var ErrDisconnected = errors.New("no working connection to the database")

// postgresDisconnects are the SQLSTATEs of connection exceptions, and those of a server that is shutting down, has crashed,
// is starting, or has ended an idle session.
var postgresDisconnects = []string{"08", "57P01", "57P02", "57P03", "57P05"}

// These are the responses to a driver that has canceled its statement.
const (
	postgresCanceled  = "57014"
	sqliteInterrupted = 9
)

// Disconnected reports whether err means that a connection has broken, or could not be opened.
func (d Rules) Disconnected(err error) bool {
	return d.givenUp(err) ||
		isAny(err, io.EOF, io.ErrUnexpectedEOF) ||
		errors.As(err, new(*net.OpError)) ||
		errors.As(err, new(*net.DNSError)) || // pgx resolves names itself, so no OpError wraps this
		hasSQLState(err, postgresDisconnects...)
}

// CannotConnect reports whether a transaction has failed to begin because of an outage.
func (d Rules) CannotConnect(begin error) bool {
	refused := d.Outage != nil && d.Outage(begin)
	return refused || d.Disconnected(begin)
}

// Interrupted reports whether canceling the context of a transaction can cause err. Drivers do not always return the
// context's error, because database/sql rolls the transaction back and closes its connection concurrently.
//
// Plain I/O errors do not count, because err may come from the application's own work.
func (d Rules) Interrupted(err error) bool {
	return isAny(err, context.Canceled, sql.ErrTxDone) ||
		closedByRollback(err) ||
		hasSQLState(err, postgresCanceled) ||
		isSQLiteInterrupt(err) ||
		d.givenUp(err)
}

// closedByRollback reports whether err is what a transaction's prepared statements and rows return after a rollback.
// database/sql exports neither error, so only their texts identify them.
func closedByRollback(err error) bool {
	text := fmt.Sprint(err)
	return strings.Contains(text, "sql: statement is closed") || strings.Contains(text, "sql: Rows are closed")
}

// isSQLiteInterrupt reports whether err is SQLITE_INTERRUPT. It checks the type too, because the application's own errors
// may have the same method and code.
func isSQLiteInterrupt(err error) bool {
	type codedError interface {
		error
		Code() int
	}

	coded, ok := errors.AsType[codedError](err)
	if !ok {
		return false
	}
	name := typeName(coded)
	fromDriver := name == moderncError || name == glebarezError
	return fromDriver && coded.Code() == sqliteInterrupted
}

// givenUp reports whether database/sql or the driver says that it has given up a connection.
func (d Rules) givenUp(err error) bool {
	if d.Disconnect != nil && d.Disconnect(err) {
		return true
	}
	return isAny(err, driver.ErrBadConn, sql.ErrConnDone)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
