package sqlpool

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// Engine tells a pool about a kind of server and its driver. The functions that take an error are never called with
// nil, but the driver's error may be wrapped.
type Engine struct {
	// Meaning looks an error up in the store's table.
	Meaning func(error) servererr.Meaning

	// Broken reports whether an error means that the connection must be closed, and that the idle connections are
	// probably broken too, as after a failover.
	Broken func(error) bool

	// Unknown reports whether the server has rejected a statement with an error that is not in the store's table.
	Unknown func(error) bool

	// TimedOut reports whether a statement has reached its lock timeout.
	TimedOut func(error) bool

	// MayBeOneClaim reports whether a batched statement may have failed because of just one of its claims, so that it
	// is worth retrying the claims separately.
	MayBeOneClaim func(error) bool

	// EndsIdleSessions is true if the server ends a session that is idle for much longer than dial.MaxIdle. The pool
	// then pings the session that it keeps for a lease with a long TTL.
	EndsIdleSessions bool

	// The remaining functions may be nil.

	// Unusable reports whether an error means that this connection must be closed, although the others are fine.
	// If NotApplied is true for the error too, the statement is retried on another connection.
	Unusable func(error) bool

	// Harmless reports whether a failed statement has left its session in a clean state, so that no reset is needed.
	Harmless func(error) bool

	// NotApplied reports whether a failed statement has certainly changed nothing. Without this proof, the outcome of a
	// statement that was sent counts as unknown.
	NotApplied func(error) bool

	// Stale reports whether an error means that the connection leads to a node that has changed its role. The other
	// connections of an application's pool probably do too, although they respond to pings.
	Stale func(error) bool

	// Failed is called with the error of each failed Query.
	Failed func(error)

	// The remaining functions are called only for a pool from [Open].

	// Ready checks an idle session before its next call, and resets it if necessary. failed is true if the previous
	// call on the session failed. If Ready returns an error, the session is closed. The default is the driver's
	// ResetSession.
	Ready func(ctx context.Context, conn *sql.Conn, failed bool) error

	// Silent applies dial.Silent to the socket of an idle session.
	Silent func(*sql.Conn) bool

	// RoundTrip returns the network latency of a connection. If it is nil, the pool mistakes that latency for work that
	// the server does for a new session, and grows more slowly than it could.
	RoundTrip func(*sql.Conn) time.Duration

	// Abort returns a function that closes a connection although a statement is running on it. It is for a driver
	// that waits for the server to acknowledge a cancellation.
	Abort func(*sql.Conn) func()

	// Warm prepares a new session for its first statements. It is skipped if a call needs the session urgently.
	Warm func(context.Context, *sql.Conn) error

	// Shorten returns the SQL to send in place of a frequent statement, for example a call of a prepared statement.
	Shorten func(ctx context.Context, conn *sql.Conn, statement string, args []any) (string, error)

	// WaitsForToken reports whether a login is waiting for an access token. A person may be typing a password for it,
	// and a second login would prompt them again.
	WaitsForToken func() bool
}

// refusesSession reports whether a statement has changed nothing, and may work on another session.
func (e *Engine) refusesSession(err error) bool {
	if err == nil || e.Unusable == nil || e.NotApplied == nil {
		return false
	}
	return e.Unusable(err) && e.NotApplied(err)
}

// outcome says what to do with a session after a call.
type outcome int

const (
	worked   outcome = iota
	failed           // the session works, but may need a reset
	unusable         // see Engine.Unusable
	broken           // see Engine.Broken
	panicked         // the driver of the application's pool has panicked
)

// judge returns the outcome of a call that carried the given number of claims.
func (e *Engine) judge(err error, claims int) outcome {
	switch {
	case err == nil:
		return worked
	case errors.As(err, new(*servererr.HookError)):
		return panicked
	}

	// An unknown error of a batched statement may come from one of its claims, so the session is kept. If the session
	// is to blame after all, the next statement for a single claim fails too and closes it.
	mayBeOneClaim := claims > 1 && e.Unknown(err)
	switch {
	case e.Broken(err) && !mayBeOneClaim:
		return broken
	case e.Unusable != nil && e.Unusable(err):
		return unusable
	case e.Harmless != nil && e.Harmless(err):
		return worked
	}
	return failed
}
