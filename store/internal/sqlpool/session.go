package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
)

// sessions is the source of a pool's connections. It is implemented by [ownSessions] and [borrowedSessions].
type sessions interface {
	// take returns a session for one call. put gives the session back, along with the outcome of that call.
	take(context.Context, Call) (*session, error)
	put(*session, outcome)

	// irreplaceable reports whether there is only one session, and the last login has failed.
	irreplaceable() bool

	// closeIdle closes the sessions that no call is using, and trim implements [budget.Config.Trim].
	closeIdle()
	trim(keep int) (more bool)

	// See the methods of [Pool].
	loggingIn() bool
	spare(store.Claim)
	held(store.Claim)
	renewing(store.Claim)
	released(store.Claim)
	close() error
}

// ToConfirm returns the priority of a read that confirms leases on a replica. Confirming new grants must leave a
// session free for confirming renewals.
func ToConfirm(grants bool) budget.Priority {
	if grants {
		return budget.Releasing
	}
	return budget.Renewing
}

// session is a connection that has logged in.
type session struct {
	conn *sql.Conn

	// For [borrowedSessions].
	taken time.Time

	// For [ownSessions].
	used      time.Time // when its last call or its login ended; only the pings of pingKept count too
	failed    bool      // its last call failed
	abort     func()    // see [Engine.Abort]; may be nil
	replaceAt time.Time
	replaced  bool // a newer session has taken its place, so it is closed as soon as it is idle
}

// slowGreeting is the cost of a first ping above which the server counts as cold or busy.
const slowGreeting = 10 * time.Millisecond

// greet pings a new connection, and returns the cost of the session: the time that the ping took beyond the network
// latency.
//
// If the ping was slow, greet sends a second one and adds its time. When many processes start together, the one that
// the server serves first would otherwise not notice the queue behind it.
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

// ready reports whether the session can take another call.
func (s *session) ready(ctx context.Context, e *Engine) bool {
	if e.Ready != nil {
		err := e.Ready(ctx, s.conn, s.failed)
		return err == nil
	}

	err := s.conn.Raw(func(c any) error {
		if resetter, ok := c.(driver.SessionResetter); ok {
			return resetter.ResetSession(ctx)
		}
		return nil
	})
	return err == nil
}

// close really closes the connection. [sql.Conn.Close] alone would return it to the pool of database/sql.
func (s *session) close() {
	_ = s.conn.Raw(func(any) error { return driver.ErrBadConn })
	_ = s.conn.Close()
}
