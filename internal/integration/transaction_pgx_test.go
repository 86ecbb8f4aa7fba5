package integration

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

// The tests in this file run the same cases through Guard.DoTx and mutexpgx.DoTxUnder, on a real PostgreSQL.

// execFunc executes a statement in a transaction of either driver.
type execFunc func(ctx context.Context, statement string) error

// txFunc is the function of a transaction of either driver.
type txFunc func(ctx context.Context, exec execFunc) error

// guardedPool is an application's pool, behind a proxy of its own.
type guardedPool struct {
	*service
	network *proxy.Proxy

	doTx     func(g *mutex.Guard, fn txFunc) error
	mistakes map[string]func(g *mutex.Guard) error // calls with a nil argument
	inUse    func() int                            // the number of connections that have not been returned
}

func (s *service) sqlPool(t *testing.T) *guardedPool {
	network, dsn := behindProxy(t, s.address, s.dsn)
	db := s.connect(t, dsn)
	return &guardedPool{
		service: s,
		network: network,
		doTx: func(g *mutex.Guard, fn txFunc) error {
			return g.DoTx(db, func(ctx context.Context, tx *sql.Tx) error {
				return fn(ctx, func(ctx context.Context, statement string) error {
					_, err := tx.ExecContext(ctx, statement)
					return err
				})
			})
		},
		mistakes: map[string]func(*mutex.Guard) error{
			"no pool":     func(g *mutex.Guard) error { return g.DoTx(nil, appendEvent) },
			"no function": func(g *mutex.Guard) error { return g.DoTx(db, nil) },
		},
		inUse: func() int { return db.Stats().InUse },
	}
}

func (s *service) pgxPool(t *testing.T) *guardedPool {
	network, dsn := behindProxy(t, s.address, s.dsn)
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false } // as in a busy pool
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	return &guardedPool{
		service: s,
		network: network,
		doTx: func(g *mutex.Guard, fn txFunc) error {
			return mutexpgx.DoTxUnder(g, pool, func(ctx context.Context, tx pgx.Tx) error {
				return fn(ctx, func(ctx context.Context, statement string) error {
					_, err := tx.Exec(ctx, statement)
					return err
				})
			})
		},
		mistakes: map[string]func(*mutex.Guard) error{
			"no pool":     func(g *mutex.Guard) error { return mutexpgx.DoTxUnder(g, nil, noPgxWork) },
			"a nil pool":  func(g *mutex.Guard) error { return mutexpgx.DoTxUnder(g, (*pgxpool.Pool)(nil), noPgxWork) },
			"a nil conn":  func(g *mutex.Guard) error { return mutexpgx.DoTxUnder(g, (*pgx.Conn)(nil), noPgxWork) },
			"no function": func(g *mutex.Guard) error { return mutexpgx.DoTxUnder(g, pool, nil) },
		},
		inUse: func() int { return int(pool.Stat().AcquiredConns()) },
	}
}

func noPgxWork(context.Context, pgx.Tx) error { return nil }

// lock returns a guard for "job" that no renewal tells of a loss.
func (p *guardedPool) lock(ctx context.Context, t *testing.T, opts ...mutex.Option) *mutex.Guard {
	g, err := p.locks.TryLock(ctx, "job", append(opts, unrenewed)...)
	require.NoError(t, err)
	return g
}

func insertEvent(ctx context.Context, exec execFunc) error {
	return exec(ctx, "INSERT INTO events (n) VALUES (1)")
}

// insertThen returns a function that inserts an event, and then calls next.
func insertThen(t *testing.T, next txFunc) txFunc {
	return func(ctx context.Context, exec execFunc) error {
		require.NoError(t, insertEvent(ctx, exec))
		return next(ctx, exec)
	}
}

func execute(statement string) txFunc {
	return func(ctx context.Context, exec execFunc) error { return exec(ctx, statement) }
}

func mustNotRun(t *testing.T) txFunc {
	return func(context.Context, execFunc) error {
		t.Error("the function was called")
		return nil
	}
}

// afterFence returns a second client, which calls fn after each fence.
func (p *guardedPool) afterFence(t *testing.T, fn func()) *mutex.Client {
	locks, err := mutex.New(vanishing{p.locks.Store(), fn}, mutex.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
	return locks
}

// guardCases has the number of events that each case commits. No case unlocks a guard that it passes to doTx.
var guardCases = map[string]struct {
	commits int
	run     func(t *testing.T, p *guardedPool)
}{
	"it commits, and then unlocks": {1, func(t *testing.T, p *guardedPool) {
		g := p.lock(t.Context(), t)
		require.NoError(t, p.doTx(g, insertEvent))
		require.ErrorIs(t, g.Err(), mutex.ErrUnlocked)
		require.ErrorIs(t, p.doTx(g, mustNotRun(t)), mutex.ErrUnlocked)
	}},
	"a nil argument": {0, func(t *testing.T, p *guardedPool) {
		for name, call := range p.mistakes {
			err := call(p.lock(t.Context(), t))
			require.ErrorIs(t, err, mutex.ErrInvalid, name)
			require.EqualError(t, err, `guard: do "job": begin: invalid: the database or the function is nil`, name)
		}
	}},
	"an error of the function": {0, func(t *testing.T, p *guardedPool) {
		declined := errors.New("declined")
		err := p.doTx(p.lock(t.Context(), t), insertThen(t, func(context.Context, execFunc) error { return declined }))
		require.Same(t, declined, err)
	}},
	"a panic": {0, func(t *testing.T, p *guardedPool) {
		require.PanicsWithValue(t, "work", func() {
			_ = p.doTx(p.lock(t.Context(), t), insertThen(t, func(context.Context, execFunc) error { panic("work") }))
		})
	}},
	"the function ignores a failed statement": {0, func(t *testing.T, p *guardedPool) {
		err := p.doTx(p.lock(t.Context(), t), insertThen(t, func(ctx context.Context, exec execFunc) error {
			require.Error(t, exec(ctx, "SELECT 1/0"))
			return nil
		}))
		require.Error(t, err)
		require.NotErrorIs(t, err, mutex.ErrUnclear)
	}},
	"the function commits by itself": {1, func(t *testing.T, p *guardedPool) {
		require.ErrorIs(t, p.doTx(p.lock(t.Context(), t), insertThen(t, execute("COMMIT"))), mutex.ErrInvalid)
	}},
	"the lock is lost unnoticed": {0, func(t *testing.T, p *guardedPool) {
		g := p.lock(t.Context(), t)
		p.takeAway(t, g)
		require.ErrorIs(t, p.doTx(g, insertEvent), mutex.ErrLost)
	}},
	"another name of a LockAll is lost": {0, func(t *testing.T, p *guardedPool) {
		both := lockAll(t, p.locks, []string{"job", "other"})
		p.takeAway(t, both[1])
		require.ErrorIs(t, p.doTx(both[0], insertEvent), mutex.ErrLost)
	}},
	"an outer lock is lost": {0, func(t *testing.T, p *guardedPool) {
		outer := p.staleLock(t, "customer")
		require.ErrorIs(t, p.doTx(p.lock(outer.Context(), t), insertEvent), mutex.ErrLost)
	}},
	"a slot": {1, func(t *testing.T, p *guardedPool) {
		slot, err := p.locks.Counted("job", 1).Lock(t.Context())
		require.NoError(t, err)
		require.NoError(t, p.doTx(slot, insertEvent))
	}},
	"a joined guard, or one inside its Do, keeps the lock": {2, func(t *testing.T, p *guardedPool) {
		g := p.lock(t.Context(), t)
		require.NoError(t, g.Do(func(ctx context.Context) error {
			require.NoError(t, p.doTx(p.lock(ctx, t, mutex.WithJoin()), insertEvent))
			require.NoError(t, p.doTx(g, insertEvent))
			return g.Err()
		}))
	}},
	"a nested transaction": {0, func(t *testing.T, p *guardedPool) {
		g := p.lock(t.Context(), t)
		err := p.doTx(g, insertThen(t, func(context.Context, execFunc) error { return p.doTx(g, mustNotRun(t)) }))
		require.ErrorIs(t, err, mutex.ErrNested)
	}},
	"an inner lock is unlocked too early": {0, func(t *testing.T, p *guardedPool) {
		err := p.doTx(p.lock(t.Context(), t), insertThen(t, func(ctx context.Context, _ execFunc) error {
			return p.locks.Do(ctx, "account", noWork)
		}))
		require.ErrorIs(t, err, mutex.ErrNested)
	}},
	"the isolation level is that of the Lock": {0, func(t *testing.T, p *guardedPool) {
		expect := func(level string) txFunc {
			return execute("DO $$BEGIN ASSERT current_setting('transaction_isolation') = '" + level + "'; END$$")
		}
		require.NoError(t, p.doTx(p.lock(t.Context(), t), expect("read committed")))
		require.NoError(t, p.doTx(p.lock(t.Context(), t, mutex.WithIsolation(sql.LevelSerializable)), expect("serializable")))
	}},
	"a hang-up before the begin": {0, func(t *testing.T, p *guardedPool) {
		ctx, hangUp := context.WithCancel(t.Context())
		g := p.lock(ctx, t)
		hangUp()
		require.ErrorIs(t, p.doTx(g, mustNotRun(t)), context.Canceled)
	}},
	"the function ignores a hang-up": {0, func(t *testing.T, p *guardedPool) {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		err := p.doTx(p.lock(ctx, t), insertThen(t, func(ctx context.Context, _ execFunc) error {
			hangUp()
			<-ctx.Done()
			return nil
		}))
		require.ErrorIs(t, err, context.Canceled)
	}},
	"a hang-up just after the fence": {0, func(t *testing.T, p *guardedPool) {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		g, err := p.afterFence(t, hangUp).Lock(ctx, "fenced")
		require.NoError(t, err)

		err = p.doTx(g, insertEvent)
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, mutex.ErrUnclear)
	}},
	"a refused commit": {0, func(t *testing.T, p *guardedPool) {
		const duplicate = "CREATE TEMP TABLE pairs (n INT UNIQUE INITIALLY DEFERRED); INSERT INTO pairs VALUES (1), (1)"
		err := p.doTx(p.lock(t.Context(), t), insertThen(t, execute(duplicate)))
		require.ErrorContains(t, err, "commit: ERROR: duplicate key")
		require.False(t, mutex.IsLockError(err))
	}},
	"the response to the commit is lost": {1, func(t *testing.T, p *guardedPool) {
		g, err := p.afterFence(t, p.network.LoseResponse).Lock(t.Context(), "job")
		require.NoError(t, err)
		require.ErrorIs(t, p.doTx(g, insertEvent), mutex.ErrUnclear)
	}},
	"a connection that dies during the work is not retried": {0, func(t *testing.T, p *guardedPool) {
		calls := 0
		err := p.doTx(p.lock(t.Context(), t), func(ctx context.Context, exec execFunc) error {
			calls++
			p.network.Cut()
			return insertEvent(ctx, exec)
		})
		require.Error(t, err)
		require.Equal(t, 1, calls)
	}},
	"a dead idle connection is skipped": {2, func(t *testing.T, p *guardedPool) {
		require.NoError(t, p.doTx(p.lock(t.Context(), t), insertEvent))
		p.network.Cut()
		require.NoError(t, p.doTx(p.lock(t.Context(), t), insertEvent))
	}},
	"the database is down": {1, func(t *testing.T, p *guardedPool) {
		require.NoError(t, p.doTx(p.lock(t.Context(), t), insertEvent))
		p.network.Refuse()
		defer p.network.Accept()
		for range 2 { // first on the idle connection, and then on a new one
			err := p.doTx(p.lock(t.Context(), t), mustNotRun(t))
			require.Equal(t, http.StatusServiceUnavailable, statusOf(t, err), err)
		}
	}},
}

func TestDoTxUnderFollowsTheRulesOfTheGuard(t *testing.T) {
	t.Parallel()
	s := startService(t, "pgx")
	for driver, open := range map[string]func(*testing.T) *guardedPool{"sql": s.sqlPool, "pgx": s.pgxPool} {
		for name, test := range guardCases {
			t.Run(driver+"/"+name, func(t *testing.T) {
				p := open(t)
				before := s.events(t)

				test.run(t, p)

				// The name is free, and the pool still works.
				require.NoError(t, p.doTx(p.lock(t.Context(), t), insertEvent))
				assert.Equal(t, before+test.commits+1, s.events(t))
				assert.Eventually(t, func() bool { return p.inUse() == 0 }, time.Minute, time.Millisecond)
			})
		}
	}

	t.Run("round trips", func(t *testing.T) {
		count := func(p *guardedPool) int {
			return roundTrips(p.network, func() { require.NoError(t, p.doTx(p.lock(t.Context(), t), insertEvent)) })
		}
		assert.Equal(t, 4, count(s.pgxPool(t)), "begin, insert, fence and commit")
		assert.GreaterOrEqual(t, count(s.sqlPool(t)), 4, "this pool may ping too")
	})

	t.Run("a refused connection is not retried", func(t *testing.T) {
		p := s.pgxPool(t)
		err := p.doTx(p.lock(t.Context(), t), func(context.Context, execFunc) error { // occupies the only connection
			p.network.RefuseNew()
			before := p.network.Attempts()
			other, err := s.locks.Lock(t.Context(), "other")
			require.NoError(t, err)
			require.Error(t, p.doTx(other, mustNotRun(t)))
			assert.Equal(t, before+1, p.network.Attempts())
			return nil
		})
		require.NoError(t, err)
	})

	t.Run("a hang-up leaves a single connection open", func(t *testing.T) {
		conn, err := pgx.Connect(t.Context(), s.dsn)
		require.NoError(t, err)
		defer conn.Close(context.Background())
		ctx, hangUp := context.WithCancel(t.Context())
		g, err := s.locks.Lock(ctx, "job")
		hangUp()
		require.NoError(t, err)

		require.ErrorIs(t, mutexpgx.DoTxUnder(g, conn, noPgxWork), context.Canceled)
		require.NoError(t, mutexpgx.DoTx(t.Context(), s.locks, conn, "job", noPgxWork))
	})
}
