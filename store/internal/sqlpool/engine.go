package sqlpool

import (
	"context"
	"database/sql"
	"time"

	"github.com/aaravsoft/leasehold/internal/servererr"
)

// Engine is what a pool must know about a kind of server and its driver. The functions of an error never get nil. They
// may get the driver's error inside another one.
type Engine struct {
	// Meaning looks an error up in the store's table.
	Meaning func(error) servererr.Meaning

	// Spoilt reports whether the connection must not be used again, and the idle ones are suspect too.
	Spoilt func(error) bool

	// Unknown reports whether the server has refused a statement with an error that is not in the table.
	Unknown func(error) bool

	// TimedOut reports whether a statement has reached its lock timeout.
	TimedOut func(error) bool

	// MayBeOneClaim reports whether a shared statement has failed for a reason that need not concern all of its claims.
	MayBeOneClaim func(error) bool

	// The others may be nil.

	// Unusable reports whether the connection must be closed at once, although the others are sound.
	Unusable func(error) bool

	// Harmless reports whether a statement has left its session as sound as a success does.
	Harmless func(error) bool

	// NotApplied reports whether a statement has certainly changed nothing. Otherwise an outage after sending is unclear.
	NotApplied func(error) bool

	// Failed learns of each failed Query.
	Failed func(error)

	// The rest is only called for a pool of [Open].

	// Ready checks an idle session before its next call, and resets it if necessary. failed says that its last call has
	// failed. After an error the session is closed. The default is the driver's ResetSession.
	Ready func(ctx context.Context, conn *sql.Conn, failed bool) error

	// RoundTrip returns the time that the network needs for a request and its answer. Without it, that time counts as
	// work of the server, and the pool grows more slowly.
	RoundTrip func(*sql.Conn) time.Duration

	// Warm prepares a new session for its first statements, if no call needs it urgently.
	Warm func(context.Context, *sql.Conn) error

	// Shorten returns the text to send on a session for a statement of an [Operation].
	Shorten func(ctx context.Context, conn *sql.Conn, statement string, args []any) (string, error)

	// WaitsForToken reports whether a login waits for a token, for which a person may be typing a password.
	WaitsForToken func() bool
}

// outcome is what a call means for its session.
type outcome int

const (
	worked   outcome = iota
	failed           // the session works, but may need a reset
	unusable         // see Engine.Unusable
	spoilt           // see Engine.Spoilt
)

// judge returns the outcome of a call with so many claims.
func (e *Engine) judge(err error, claims int) outcome {
	switch {
	case err == nil:
		return worked
	case e.Spoilt(err) && (claims <= 1 || !e.Unknown(err)): // if the session is at fault, a single claim will show it
		return spoilt
	case e.Unusable != nil && e.Unusable(err):
		return unusable
	case e.Harmless != nil && e.Harmless(err):
		return worked
	}
	return failed
}
