package integration

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// dailySince is a schedule that is due every day at the time of an origin in the past.
type dailySince struct{ origin time.Time }

func (s dailySince) Next(t time.Time) time.Time {
	return s.origin.Add(t.Sub(s.origin).Truncate(24*time.Hour) + 24*time.Hour)
}

func dailyWithTickAt(tick time.Time) dailySince { return dailySince{tick.UTC().AddDate(0, 0, -100)} }

// tickRig is a service whose jobs were due twenty hours ago.
type tickRig struct {
	*service
	rows     jobs.Store
	tick     time.Time
	schedule mutex.Schedule
}

func (r tickRig) client(t *testing.T, st store.Store, cfg mutex.Config) *mutex.Client {
	locks, err := mutex.New(st, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
	return locks
}

// start expects a job to run, or to be skipped as a matter of routine.
func (r tickRig) start(t *testing.T, locks *mutex.Client, name string, opts ...mutex.Option) (ran bool) {
	t.Helper()
	ran, err := locks.OncePerTick(t.Context(), name, r.schedule, noWork, opts...)
	assert.NoError(t, err)
	return ran
}

func TestTicksOnEveryStore(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			r := tickRig{service: startService(t, driver), tick: time.Now().UTC().Add(-20 * time.Hour).Truncate(time.Second)}
			r.rows, _ = store.As[jobs.Store](r.locks.Store())
			r.schedule = dailyWithTickAt(r.tick)

			t.Run("one of several starts runs the tick", r.testOneStartRuns)
			t.Run("the tick is taken last, and a skip is one request", r.testOrderOfRequests)
			t.Run("a pause and a reopened run leave the tick free", r.testTickStaysFree)
			t.Run("a lost response is not another run", r.testLostResponse)
			t.Run("a repetition keeps its tick taken", r.testRepetition)
			t.Run("an early start waits", r.testEarlyStart)
			t.Run("the row names its run", r.testRowNamesItsRun)
			t.Run("only the job's lock is visible", r.testOnlyTheJobIsVisible)
			t.Run("the row is renewed", r.testRowIsRenewed)
			t.Run("transactions", r.testTransactions)
		})
	}
}

func (r tickRig) testOneStartRuns(t *testing.T) {
	for _, name := range []string{"report", `50% of "a_b\c" @ night`, strings.Repeat("😀", 100)} {
		var runs atomic.Int64
		var starts sync.WaitGroup
		for range 4 {
			locks := r.client(t, r.locks.Store(), mutex.Config{})
			starts.Go(func() {
				if r.start(t, locks, name) {
					runs.Add(1)
				}
			})
		}
		starts.Wait()
		assert.EqualValues(t, 1, runs.Load())

		history, err := r.locks.History(t.Context(), name)
		require.NoError(t, err)
		require.Len(t, history, 1)
		last, _, err := jobs.LastTick(t.Context(), r.rows, name)
		require.NoError(t, err)
		assert.Equal(t, jobs.TakenTick{At: r.tick, Run: history[0].Owner}, last)
	}
}

func (r tickRig) testRepetition(t *testing.T) {
	missed := func() bool {
		_, missed, err := r.locks.MissedTick(t.Context(), "repeated", r.schedule, time.Hour)
		require.NoError(t, err)
		return missed
	}

	// This is the row of a run that has been cut off.
	cutOff := store.Claim{Name: jobs.TickRow("repeated", r.tick), Owner: store.NewOwner("web1"), TTL: 28 * time.Hour, Record: true}
	before, err := r.rows.Acquire(t.Context(), cutOff)
	require.NoError(t, err)

	require.True(t, r.start(t, r.locks, "repeated", mutex.WithRepeat(r.tick.AddDate(0, 0, -50))))
	assert.True(t, missed())
	require.True(t, r.start(t, r.locks, "repeated", mutex.WithRepeat(r.tick)))
	assert.False(t, missed())

	results, err := r.rows.Release(t.Context(), []store.Claim{cutOff})
	require.NoError(t, err)
	assert.ErrorIs(t, results[0].Err, store.ErrLost)
	assert.False(t, r.start(t, r.locks, "repeated"))

	after, err := r.rows.Get(t.Context(), cutOff.Name)
	require.NoError(t, err)
	assert.WithinDuration(t, before.Expires, after.Expires, time.Minute)
}

func (r tickRig) testOrderOfRequests(t *testing.T) {
	faults := faultstore.Wrap(r.locks.Store())
	faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: jobs.TickRow("order", r.tick), Before: func() {
		_, held, err := r.locks.Holder(t.Context(), "order")
		assert.NoError(t, err)
		assert.True(t, held)
	}})
	require.True(t, r.start(t, r.client(t, faults, mutex.Config{}), "order"))
	assert.Equal(t, 1, faults.Hits())

	counted := faultstore.Wrap(r.locks.Store())
	require.False(t, r.start(t, r.client(t, counted, mutex.Config{}), "order"))
	assert.Equal(t, 1, counted.Calls(faultstore.All))
}

func (r tickRig) testTickStaysFree(t *testing.T) {
	require.NoError(t, r.locks.Pause(t.Context(), "paused", time.Hour, ""))
	_, err := r.locks.OncePerTick(t.Context(), "paused", r.schedule, noWork)
	require.ErrorIs(t, err, mutex.ErrHeld)
	require.NoError(t, r.locks.Resume(t.Context(), "paused"))

	failure := errors.New("the disk is full")
	fail := func(context.Context) error { return failure }
	_, err = r.locks.OncePerTick(t.Context(), "paused", r.schedule, fail, mutex.WithReopenOnFailure())
	require.ErrorIs(t, err, failure)
	assert.True(t, r.start(t, r.locks, "paused"))
	assert.False(t, r.start(t, r.locks, "paused"))
}

func (r tickRig) testLostResponse(t *testing.T) {
	faults := faultstore.Wrap(r.locks.Store())
	lost := &store.UnavailableError{Op: "acquire", Unclear: true, Err: errors.New("connection reset")}
	for _, name := range []string{"lossy", jobs.TickRow("lossy", r.tick)} {
		faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: name, Times: 1, Lose: lost})
	}
	assert.True(t, r.start(t, r.client(t, faults, mutex.Config{}), "lossy"))
	assert.Equal(t, 2, faults.Hits())
}

func (r tickRig) testEarlyStart(t *testing.T) {
	due := time.Now().Add(100 * time.Millisecond)
	ran, err := r.locks.OncePerTick(t.Context(), "early", dailyWithTickAt(due), func(ctx context.Context) error {
		tick, _ := mutex.TickFromContext(ctx)
		assert.WithinDuration(t, due, tick, 0)
		assert.False(t, time.Now().Before(due))
		return nil
	})
	require.NoError(t, err)
	assert.True(t, ran)
}

func (r tickRig) testRowNamesItsRun(t *testing.T) {
	_, err := r.locks.OncePerTick(t.Context(), "nested", r.schedule, func(ctx context.Context) error {
		_, err := r.locks.OncePerTick(ctx, "nested", r.schedule, noWork)
		return err
	})
	require.ErrorIs(t, err, mutex.ErrNested)

	// The row of a run that nobody renews.
	run := jobs.TakenTick{At: r.tick, Run: store.NewOwner("web1")}
	_, err = r.rows.Acquire(t.Context(), store.Claim{
		Name: jobs.TickRow("crashed", r.tick), Owner: store.NewOwner("web1"), TTL: time.Hour, Metadata: run.Metadata(), Record: true,
	})
	require.NoError(t, err)
	assert.False(t, r.start(t, r.locks, "crashed", mutex.WithTTL(10*time.Minute)))
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := r.locks.OncePerTick(t.Context(), "crashed", r.schedule, noWork, mutex.WithTTL(200*time.Millisecond))
		assert.ErrorContains(collect, err, run.Run+": its run has not renewed the lock")
	}, time.Minute, 50*time.Millisecond)
}

func (r tickRig) testRowIsRenewed(t *testing.T) {
	locks := r.client(t, r.locks.Store(), mutex.Config{Renew: 100 * time.Millisecond})
	g, err := locks.Lock(t.Context(), "long", mutex.WithSchedule(r.schedule))
	require.NoError(t, err)
	defer g.Unlock()

	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		row, err := r.rows.Get(t.Context(), jobs.TickRow("long", r.tick))
		require.NoError(collect, err)
		assert.Greater(collect, row.Renewed, row.Acquired)
		assert.Equal(collect, g.Owner(), jobs.ParseTick(row).Run)
		assert.Greater(collect, row.Left, 4*time.Hour, "the row must still outlast its tick")
	}, time.Minute, 50*time.Millisecond)
}

func (r tickRig) testOnlyTheJobIsVisible(t *testing.T) {
	var events []string
	note := func(e mutex.Event) { events = append(events, e.Name) }
	locks := r.client(t, r.locks.Store(), mutex.Config{Hooks: mutex.Hooks{Acquired: note, Released: note}})
	listed := func() (names []string) {
		for row, err := range r.rows.List(t.Context(), "") {
			require.NoError(t, err)
			names = append(names, row.Name)
		}
		return names
	}

	g, err := locks.Lock(t.Context(), "visible", mutex.WithSchedule(r.schedule))
	require.NoError(t, err)
	assert.Equal(t, []string{"visible"}, listed())
	require.NoError(t, g.Unlock())
	assert.Empty(t, listed())
	require.NoError(t, locks.Close(t.Context()))
	assert.Equal(t, []string{"visible", "visible"}, events)
}

func (r tickRig) testTransactions(t *testing.T) {
	ran, err := r.locks.OncePerTick(t.Context(), "billing", r.schedule, func(ctx context.Context) error {
		return r.locks.DoTx(ctx, r.db, "account", appendEvent)
	})
	require.NoError(t, err)
	assert.True(t, ran)
	assert.Equal(t, 1, r.events(t))

	err = r.locks.DoTx(t.Context(), r.db, "account", func(ctx context.Context, tx *sql.Tx) error {
		_, err := r.locks.OncePerTick(ctx, "fees", r.schedule, func(ctx context.Context) error { return appendEvent(ctx, tx) })
		return err
	})
	require.ErrorIs(t, err, mutex.ErrNested)
	assert.Equal(t, 1, r.events(t))
	assert.True(t, r.start(t, r.locks, "fees"), "the tick is still free")
}
