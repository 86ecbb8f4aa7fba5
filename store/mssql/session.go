package mssql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// sessions are the connections of a pool: [ownSessions] or [borrowedSessions].
type sessions interface {
	// take returns a session for one call. put returns it, with the error of that call.
	take(context.Context, call) (*session, error)
	put(*session, error)

	// closeIdle closes the idle sessions, because they may be dead. It may keep those that have answered after
	// silentSince.
	closeIdle(silentSince time.Time)

	// spare prepares a second session for the renewals of a lease. On a new one the first answer can take seconds.
	spare(ttl time.Duration)

	// held and released say for which leases a session will be needed.
	held(store.Claim)
	released(store.Claim)

	close() error
}

// priority says which call gets a free session first: the one with the greatest.
type priority int

const (
	ordinary priority = iota
	releasing
	renewing
)

// session is a connection that has logged in.
type session struct {
	conn *sql.Conn

	// For [borrowedSessions].
	taken time.Time

	// For [ownSessions].
	answered  time.Time // when it last answered
	failed    bool      // that answer was an error
	replaceAt time.Time
	replaced  bool             // its successor works
	batches   map[string]usage // by text; only on Babelfish
}

// slowGreeting is the cost above which a server counts as cold or busy.
const slowGreeting = 10 * time.Millisecond

// greet waits for the first answer on a new connection. It returns how much longer than a round trip that took.
//
// After a slow answer it asks again, and adds that time. Other processes may be starting too, and the one that the
// server has served first would not notice the queue behind it.
func (s *session) greet(ctx context.Context, roundTrip time.Duration) (cost time.Duration, err error) {
	began := time.Now()
	err = s.conn.PingContext(ctx)
	cost = time.Since(began) - roundTrip
	if err == nil && cost >= slowGreeting {
		err = s.conn.PingContext(ctx)
		cost = time.Since(began) - 2*roundTrip
	}
	if err != nil {
		s.close()
	}
	return cost, err
}

// prepare reports whether the session can take another call. It resets the session only after an error, which might
// have left a transaction open. A batch that succeeds leaves nothing behind, and a reset costs the server time.
func (s *session) prepare(ctx context.Context) bool {
	return s.withConnection(func(c *connection) error {
		if s.failed || c.sockets.ended() {
			clear(s.batches) // the server forgets them too
			return c.ResetSession(ctx)
		}
		return nil
	}) == nil
}

// roundTrip returns the time that the network needs for a request and its answer, or 0 if it is unknown.
func (s *session) roundTrip() (d time.Duration) {
	_ = s.withConnection(func(c *connection) error {
		d = c.sockets.roundTrip()
		return nil
	})
	return d
}

// withConnection calls f if the session comes from a [connector].
func (s *session) withConnection(f func(*connection) error) error {
	return s.conn.Raw(func(c any) error {
		if own, ok := c.(*connection); ok {
			return f(own)
		}
		return nil
	})
}

// close closes the connection. [sql.Conn.Close] alone would return it to the pool of database/sql.
func (s *session) close() {
	_ = s.conn.Raw(func(any) error { return driver.ErrBadConn })
	_ = s.conn.Close()
}
