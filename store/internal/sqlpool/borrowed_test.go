package sqlpool

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/internal/budget"
)

func TestLoginSavesThePingOnlyForItsOwnConnection(t *testing.T) {
	for name, c := range map[string]struct {
		older bool          // the application uses an older connection during the login
		alone bool          // no call waits for the login
		login error         // the result of the login
		quiet time.Duration // the time between the login and the next call
		pings int64
	}{
		"the only connection":    {},
		"without a waiting call": {alone: true, pings: 1},
		"after a quiet time":     {quiet: maxQuiet + time.Second, pings: 1},
		"beside an older one":    {older: true, pings: 1},
		"after a refused login":  {older: true, login: assert.AnError, pings: 1},
	} {
		bubble(t, name, func(t *testing.T) {
			s := &server{}
			db := sql.OpenDB(s)
			defer db.Close()
			b := newBorrowedSessions(db, engine)
			b.life = t.Context()

			returnOlder := func() error { return nil }
			if c.older {
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				returnOlder = conn.Close
			}

			s.login = func(context.Context) error {
				if !c.alone { // do what a call does that arrives during the login
					b.doubtAll()
					b.waiters[0].waiting.Store(true)
				}
				return c.login
			}
			first, err := b.take(t.Context(), Call{})
			require.ErrorIs(t, err, c.login)
			if err == nil {
				b.put(first, failed) // only the login vouches for the connection
			}
			require.NoError(t, returnOlder())
			time.Sleep(c.quiet)

			s.pings.Store(0)
			next, err := b.take(t.Context(), Call{})
			require.NoError(t, err)
			b.put(next, worked)
			assert.Equal(t, c.pings, s.pings.Load())
		})
	}
}

func TestCallYieldsOnlyToWaitersOfHigherPriority(t *testing.T) {
	db := sql.OpenDB(&server{})
	defer db.Close()
	b := newBorrowedSessions(db, engine)
	b.waiters[budget.Renewing].waiting.Store(true)

	_, delay := b.admit(newDemand(t.Context(), Call{Priority: budget.Ordinary}))
	assert.Positive(t, delay)

	_, delay = b.admit(newDemand(t.Context(), Call{Priority: budget.Renewing}))
	assert.Zero(t, delay)
}
