package sqlpool

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func newSessions(t *testing.T, login func(context.Context) error) (*ownSessions, *server) {
	s := &server{login: login}
	o := newOwnSessions(s, engine, 12)
	t.Cleanup(func() { assert.NoError(t, o.close()) })
	return o, s
}

// leave acts as a caller that gives up before the login has finished.
func leave(t *testing.T, o *ownSessions) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := o.take(ctx, Call{})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	assert.Empty(t, o.waiting)
}

func take(t *testing.T, o *ownSessions) *session {
	t.Helper()
	s, err := o.take(t.Context(), Call{})
	assert.NoError(t, err)
	return s
}

func TestLoginsOutliveTheirCallers(t *testing.T) {
	bubble(t, "callers with little time share one login, and a later caller gets its session", func(t *testing.T) {
		slow, finish := gate()
		o, server := newSessions(t, slow)
		for range 5 { // one after the other, like the retries for a short lease
			leave(t, o)
		}
		finish()
		synctest.Wait()
		take(t, o)
		assert.EqualValues(t, 1, server.begun.Load())
		take(t, o)
		assert.EqualValues(t, 2, server.begun.Load(), "the second caller has its own login")
	})

	bubble(t, "a caller takes over a login whose own caller has left", func(t *testing.T) {
		slow, finish := gate()
		o, server := newSessions(t, slow)
		leave(t, o)
		time.AfterFunc(50*time.Millisecond, finish)
		take(t, o)
		assert.EqualValues(t, 1, server.begun.Load())
	})

	bubble(t, "two callers at once log in one after the other", func(t *testing.T) {
		slow, finish := gate()
		o, server := newSessions(t, slow)
		taken := make(chan *session, 2)
		for range 2 {
			go func() { taken <- take(t, o) }()
		}
		synctest.Wait()
		assert.EqualValues(t, 1, server.begun.Load())
		finish()
		first, second := <-taken, <-taken
		assert.NotSame(t, first, second)
	})

	bubble(t, "a refused login is reported at once", func(t *testing.T) {
		o, _ := newSessions(t, func(context.Context) error { return errBroken })
		began := time.Now()
		_, err := o.take(t.Context(), Call{})
		require.ErrorIs(t, err, errBroken)
		assert.Zero(t, time.Since(began))
		assert.False(t, o.loggingIn())
	})

	bubble(t, "no login starts for a caller that has left, nor after Close", func(t *testing.T) {
		o, server := newSessions(t, nil)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := o.take(ctx, Call{})
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, o.close())
		_, err = o.take(t.Context(), Call{})
		require.ErrorIs(t, err, store.ErrInvalid)
		assert.Zero(t, server.begun.Load())
	})
}

func TestOnlyIdleSessionsAreClosedAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, server := newSessions(t, nil)
		o.put(take(t, o), worked)
		busy := take(t, o)
		o.put(take(t, o), worked)
		assert.EqualValues(t, 2, server.open.Load())
		synctest.Sleep(dial.MaxIdle)
		assert.EqualValues(t, 1, server.open.Load())
		time.Sleep(dial.MaxIdle)
		require.NoError(t, busy.conn.PingContext(t.Context()))
	})
}

func TestErrorsCloseOnlyTheSessionsThatTheyConcern(t *testing.T) {
	for err, left := range map[error]int64{errors.New("refused"): 3, errHalfDone: 2, errBroken: 0} {
		bubble(t, err.Error(), func(t *testing.T) {
			o, server := newSessions(t, nil)
			a, b, c := take(t, o), take(t, o), take(t, o)
			o.put(a, worked)
			o.put(b, worked)
			o.put(c, engine.judge(err, 1))
			assert.Equal(t, left, server.open.Load())
		})
	}
}

// TestSlowLogins runs logins in fake time. script says how long each one takes, and how it ends.
func TestSlowLogins(t *testing.T) {
	type attempt struct {
		after time.Duration
		err   error
	}
	const never = time.Hour
	errGone := errors.New("the node is gone")
	run := func(name string, script []attempt, check func(t *testing.T, c *ownSessions, begun *atomic.Int64)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var begun atomic.Int64
				sessions, _ := newSessions(t, func(ctx context.Context) error {
					does := script[min(int(begun.Add(1)), len(script))-1]
					select {
					case <-time.After(does.after):
						return does.err
					case <-ctx.Done():
						return ctx.Err()
					}
				})
				check(t, sessions, &begun)
			})
		})
	}
	// connect takes a session, with a timeout of one second.
	connect := func(c *ownSessions) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := c.take(ctx, Call{})
		return err
	}

	run("a hanging login is replaced", []attempt{{never, nil}, {0, nil}}, func(t *testing.T, c *ownSessions, begun *atomic.Int64) {
		for range 3 {
			require.ErrorIs(t, connect(c), context.DeadlineExceeded)
		}
		assert.EqualValues(t, 1, begun.Load())
		require.NoError(t, connect(c), "the second login reaches another node")
		assert.EqualValues(t, 2, begun.Load())
	})

	run("the number of hanging logins is limited", []attempt{{never, nil}}, func(t *testing.T, c *ownSessions, begun *atomic.Int64) {
		for start := time.Now(); time.Since(start) < time.Minute; {
			require.Error(t, connect(c))
		}
		assert.EqualValues(t, 5, begun.Load(), "after 0, 3, 9, 21 and 45 seconds")
	})

	run("a failed login is not reported while another one is running for the caller",
		[]attempt{{5 * time.Second, errGone}, {3 * time.Second, nil}}, func(t *testing.T, c *ownSessions, _ *atomic.Int64) {
			require.Error(t, connect(c))
			time.Sleep(3 * time.Second)
			_, err := c.take(context.Background(), Call{})
			require.NoError(t, err)
		})

	run("the failure of the last login is reported", []attempt{{5 * time.Second, errGone}, {2 * time.Second, errGone}}, func(t *testing.T, c *ownSessions, _ *atomic.Int64) {
		require.Error(t, connect(c))
		time.Sleep(3 * time.Second)
		start := time.Now()
		_, err := c.take(context.Background(), Call{})
		require.ErrorIs(t, err, errGone)
		assert.Equal(t, 2*time.Second, time.Since(start), "the caller gets the error of the last login")
	})
}

func TestEachSessionIsClosedWhenItHasBeenIdleLongEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, server := newSessions(t, nil)
		first, second := take(t, o), take(t, o)
		o.put(first, worked)
		time.Sleep(time.Second)
		o.put(second, worked)

		time.Sleep(time.Minute)
		pings, _ := o.takeIdle(time.Now())
		for _, ping := range slices.Backward(pings) {
			ping(t.Context()) // a ping is not a use
		}
		synctest.Sleep(dial.MaxIdle - time.Minute)
		assert.Zero(t, server.open.Load())
	})
}

func TestOnlyALeaseThatWillBeRenewedKeepsASession(t *testing.T) {
	owner := store.NewOwner("test")
	for c, kept := range map[store.Claim]int64{
		{Name: "job", Owner: handle.Handle{}.NewDetachedOwner("test"), TTL: time.Hour}: 0,
		{Name: "job", Owner: handle.Handle{}.NewBorrowedOwner("test"), TTL: time.Hour}: 1,
		{Name: "job", Owner: owner, TTL: time.Hour}:                                    1,
		{Name: store.Records + "job", Owner: owner, TTL: time.Hour}:                    0,
		{Name: "job", Owner: store.FinishedOwner(owner), TTL: time.Hour}:               0,
	} {
		synctest.Test(t, func(t *testing.T) {
			o, server := newSessions(t, nil)
			o.put(take(t, o), worked)
			o.held(c)
			time.Sleep(2 * dial.MaxIdle)
			assert.Equal(t, kept, server.open.Load(), "%+v", c)
		})
	}
}

func TestKeptSessionIsPingedIfTheServerWouldEndIt(t *testing.T) {
	const ttl = 24 * time.Hour
	for endsIdleSessions, pings := range map[bool]int64{true: 1, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			o, server := newSessions(t, nil)
			o.engine.EndsIdleSessions = endsIdleSessions
			o.put(take(t, o), worked)
			o.held(store.Claim{Name: "job", Owner: store.NewOwner("test"), TTL: ttl})

			for range ttl / dial.MaxIdle {
				server.pings.Store(0)
				synctest.Sleep(dial.MaxIdle)
				require.Equal(t, pings, server.pings.Load())
				require.EqualValues(t, 1, server.open.Load())
			}

			synctest.Sleep(dial.MaxIdle)
			assert.Zero(t, server.open.Load(), "the lease has expired")
			assert.EqualValues(t, 1, server.logins.Load())
		})
	}
}

func TestTrim(t *testing.T) {
	bubble(t, "the spare session stays until the lease ends", func(t *testing.T) {
		o, server := newSessions(t, nil)
		for _, s := range []*session{take(t, o), take(t, o), take(t, o)} {
			o.put(s, worked)
		}
		c := store.Claim{Name: "job", Owner: store.NewOwner("test"), TTL: time.Minute}
		o.renewing(c)
		assert.True(t, o.trim(1))
		assert.EqualValues(t, 2, server.open.Load())
		o.released(c)
		assert.False(t, o.trim(1))
		assert.EqualValues(t, 1, server.open.Load())
	})
	bubble(t, "a session that may be dead does not replace one that works", func(t *testing.T) {
		o, server := newSessions(t, nil)
		o.put(take(t, o), worked)
		pings, _ := o.takeIdle(time.Now())
		o.put(take(t, o), worked)
		assert.True(t, o.trim(1))
		assert.EqualValues(t, 2, server.open.Load())
		pings[0](t.Context())
		assert.False(t, o.trim(1))
	})
}

func TestLoginThatMeetsAStallDoesNotKeepThePoolSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g growth
		hanging := g.begin()
		g.end(g.begin(), time.Millisecond, nil)
		g.end(hanging, time.Minute, errBroken)
		assert.NoError(t, g.failure, "a newer login has succeeded")

		g.end(g.begin(), 2*time.Second, nil)
		assert.LessOrEqual(t, time.Until(g.backoffEnd), dial.SlowLogin)

		g.end(g.begin(), 2*time.Second, nil)
		assert.Greater(t, time.Until(g.backoffEnd), time.Minute, "logins really are expensive")
	})
}

func TestOnlyARenewalUsesASilentSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, srv := newSessions(t, nil)
		use := func(priority budget.Priority) *session {
			s, err := o.take(t.Context(), Call{Priority: priority})
			require.NoError(t, err)
			o.put(s, worked)
			return s
		}
		first := use(budget.Ordinary)
		o.engine.Silent = func(conn *sql.Conn) bool { return conn == first.conn }

		assert.Same(t, first, use(budget.Renewing))
		assert.NotSame(t, first, use(budget.Releasing))
		assert.EqualValues(t, 1, srv.open.Load())
	})
}
