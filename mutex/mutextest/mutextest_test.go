package mutextest_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

func nothing(context.Context) error { return nil }

func TestKit(t *testing.T) {
	once := mutex.WithWait(0)
	for name, run := range map[string]func(t *testing.T, kit *mutextest.Kit){
		"Hold": func(t *testing.T, kit *mutextest.Kit) {
			release := kit.Hold("job")
			require.ErrorIs(t, kit.Client.Do(t.Context(), "job", nothing, once), mutex.ErrHeld)
			release()
			require.NoError(t, kit.Client.Do(t.Context(), "job", nothing, once))
			kit.Hold("job") // until the test ends
		},
		"Lose ends the context before it returns": func(t *testing.T, kit *mutextest.Kit) {
			db := emptydb.Open(t)
			err := kit.Client.DoTx(t.Context(), db.DB, "job", func(ctx context.Context, _ *sql.Tx) error {
				kit.Lose("job")
				require.ErrorIs(t, context.Cause(ctx), mutex.ErrLost)
				return nil
			})
			require.ErrorIs(t, err, mutex.ErrLost)
			require.Zero(t, db.Commits.Load())
			require.NoError(t, kit.Client.Do(t.Context(), "job", nothing, once))
		},
		"Lose ends one slot, and its fence": func(t *testing.T, kit *mutextest.Kit) {
			var slots [2]*mutex.Guard
			for i := range slots {
				g, err := kit.Client.Counted("job", 2).Lock(t.Context())
				require.NoError(t, err)
				defer g.Unlock()
				slots[i] = g
			}
			kit.Lose(slots[0].Name())
			require.ErrorIs(t, slots[0].Fence(t.Context(), emptydb.Begin(t)), mutex.ErrLost)
			require.NoError(t, slots[1].Err())
		},
		"Outage": func(t *testing.T, kit *mutextest.Kit) {
			g, err := kit.Client.Lock(t.Context(), "held")
			require.NoError(t, err)
			defer g.Unlock()
			end := kit.Outage()
			for range 20 { // a breaker would open
				require.ErrorIs(t, kit.Client.Do(t.Context(), "job", nothing, once), mutex.ErrUnavailable)
			}
			require.Error(t, kit.Client.Health(t.Context()).Store)
			end()
			require.NoError(t, kit.Client.Do(t.Context(), "job", nothing, once))
			require.NoError(t, g.Err())
		},
	} {
		test := func(t *testing.T) { run(t, mutextest.New(t, mutex.Config{})) }
		t.Run(name, test)
		t.Run(name+" in a bubble", func(t *testing.T) { synctest.Test(t, test) })
	}
}

type hourly struct{}

func (hourly) Next(t time.Time) time.Time { return t.Truncate(time.Hour).Add(time.Hour) }

func TestScheduledJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		start := func(fn func(context.Context) error) (bool, error) {
			return kit.Client.OncePerTick(t.Context(), "job", hourly{}, fn)
		}

		release := kit.Hold("job")
		_, err := start(nothing)
		require.ErrorIs(t, err, mutex.ErrHeld)
		release()

		end := kit.Outage()
		_, err = start(nothing)
		require.ErrorIs(t, err, mutex.ErrUnavailable)
		end()

		ran, err := start(func(ctx context.Context) error {
			kit.Lose("job")
			return ctx.Err()
		})
		require.True(t, ran)
		require.ErrorIs(t, err, mutex.ErrLost)

		ran, err = start(nothing)
		require.NoError(t, err)
		require.False(t, ran, "a run that has lost its lock keeps the tick")
	})
}

func TestLoseAcceptsTheNameOfASemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		kit.Hold("exports")
		namesake, err := kit.Client.Counted("exports (2)", 1).Lock(t.Context()) // it only has the name of a slot of "exports"
		require.NoError(t, err)
		defer namesake.Unlock()
		slot, err := kit.Client.Counted("exports", 3).Lock(t.Context())
		require.NoError(t, err)
		defer slot.Unlock()

		kit.Lose("exports")
		require.ErrorIs(t, slot.Err(), mutex.ErrLost)
		require.NoError(t, namesake.Err())
	})
}

func TestLongOutageLosesLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		err := kit.Client.Do(t.Context(), "job", func(context.Context) error {
			kit.Outage()
			time.Sleep(time.Minute)
			return nil
		})
		require.ErrorIs(t, err, mutex.ErrLost)
	})
}

type (
	querier interface {
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	}
	rowQuerier interface {
		QueryRowContext(context.Context, string, ...any) *sql.Row
	}
)

func TestFenceAcceptsWhatTheStoresAccept(t *testing.T) {
	kit, tx := mutextest.New(t, mutex.Config{}), emptydb.Begin(t)
	g, err := kit.Client.Lock(t.Context(), "job")
	require.NoError(t, err)
	defer g.Unlock()
	accepted := []any{tx, struct{ *sql.Tx }{tx}, struct{ querier }{tx}, struct{ rowQuerier }{tx}}
	for _, tx := range accepted {
		require.NoError(t, g.Fence(t.Context(), tx), "%T", tx)
	}
	for _, tx := range []any{nil, emptydb.Open(t).DB, new(sql.Conn)} {
		require.ErrorIs(t, g.Fence(t.Context(), tx), mutex.ErrInvalid, "%T", tx)
	}
	kit.Lose("job")
	for _, tx := range accepted {
		require.ErrorIs(t, g.Fence(t.Context(), tx), mutex.ErrLost, "%T", tx)
	}
}

// spy records why a test would fail.
type spy struct {
	testing.TB
	failures []string
}

func (s *spy) Errorf(format string, args ...any) {
	s.failures = append(s.failures, fmt.Sprintf(format, args...))
}

func TestMistakesFailTheTest(t *testing.T) {
	s := &spy{}
	synctest.Test(t, func(t *testing.T) {
		s.TB = t
		kit := mutextest.New(s, mutex.Config{})
		_, err := kit.Client.Lock(t.Context(), "forgotten")
		require.NoError(t, err)
		finished, err := kit.Client.Lock(t.Context(), "finished", mutex.WithMinHold(time.Hour))
		require.NoError(t, err)
		require.NoError(t, finished.Unlock())
		expired, err := kit.Client.Lock(t.Context(), "expired")
		require.NoError(t, err)
		_, err = kit.Client.Detach(expired, time.Minute)
		require.NoError(t, err)

		kit.Hold("forgotten")
		kit.Lose("free")
		kit.Hold("other")
		time.Sleep(time.Minute)
		kit.Lose("other")
	})
	require.Len(t, s.failures, 4)
	for i, want := range []string{`"forgotten" is held`, `does not hold "free"`, `does not hold "other"; it holds ["forgotten"]`, `"forgotten" is still held`} {
		require.Contains(t, s.failures[i], want)
	}
}

func TestTheExamples(t *testing.T) {
	for _, example := range []func(*testing.T){testPay, testTwoInstances, testFullSemaphore} {
		synctest.Test(t, example)
	}
}

func TestLoseReachesEveryClientOnTheStore(t *testing.T) {
	kit := mutextest.New(t, mutex.Config{})
	second, err := mutex.New(kit.Client.Store(), mutex.Config{NoBreaker: true})
	require.NoError(t, err)
	defer second.Close(context.Background())

	for _, locks := range []*mutex.Client{kit.Client, second} {
		job, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		release := kit.Hold("vendor") // so that the client's slot has another name than the semaphore
		slot, err := locks.Counted("vendor", 2).Lock(t.Context())
		require.NoError(t, err)

		kit.Lose("job")
		require.ErrorIs(t, context.Cause(job.Context()), mutex.ErrLost)
		require.NoError(t, slot.Err())
		kit.Lose("vendor")
		require.ErrorIs(t, context.Cause(slot.Context()), mutex.ErrLost)

		job.Unlock()
		slot.Unlock()
		release()
	}
}

func TestHandles(t *testing.T) {
	kit := mutextest.New(t, mutex.Config{})
	g, err := kit.Client.Lock(t.Context(), "a")
	require.NoError(t, err)
	h, err := kit.Client.Detach(g, time.Hour)
	require.NoError(t, err)
	g, err = kit.Client.Borrow(t.Context(), h)
	require.NoError(t, err)
	require.NoError(t, g.Unlock())
	require.NoError(t, kit.Client.Extend(t.Context(), h))
	kit.Lose("a")
	require.ErrorIs(t, kit.Client.Release(t.Context(), h), mutex.ErrLost)
}
