package dialect

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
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
	type sqliteError interface {
		error
		Code() int
	}
	if reported, ok := errors.AsType[sqliteError](err); ok && reported.Code() == sqliteInterrupted {
		return true
	}

	return isAny(err, context.Canceled, sql.ErrTxDone) || hasSQLState(err, postgresCanceled) || d.givenUp(err)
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
