package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

var errExport = errors.New("the export has failed")

// repeatHourly repeats a tick of the hourly job "job", and expects it to run for that tick and to return result.
func repeatHourly(t *testing.T, c *Client, tick time.Time, result error, opts ...Option) {
	t.Helper()
	time.Sleep(time.Millisecond) // the history orders runs by their beginning
	ran, err := c.OncePerTick(t.Context(), "job", everyHour, func(ctx context.Context) error {
		got, _ := TickFromContext(ctx)
		assert.Equal(t, tick.UTC(), got)
		return result
	}, append(opts, WithRepeat(tick))...)
	assert.True(t, ran)
	assert.ErrorIs(t, err, result)
}

// missesHourly reports whether the hourly job "job" has missed the given tick, which must be the latest one.
func missesHourly(t *testing.T, c *Client, want time.Time) bool {
	t.Helper()
	tick, missed, err := c.MissedTick(t.Context(), "job", everyHour, time.Nanosecond)
	require.NoError(t, err)
	assert.Equal(t, want.UTC(), tick)
	return missed
}

func TestRepeat(t *testing.T) {
	bubble(t, "every call runs a tick that is taken, and a failure does not reopen it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		require.True(t, startHourly(t, c))
		repeatHourly(t, c, r.start, nil)
		repeatHourly(t, c, r.start, errExport, WithReopenOnFailure())
		assert.False(t, startHourly(t, c))
		assert.Len(t, history(t, c, "job"), 3)
	})

	bubble(t, "it takes a tick that is free, and a failure can give it back", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		repeatHourly(t, c, r.start, errExport, WithReopenOnFailure())
		assert.Zero(t, r.live(t, r.tickRow()))
		repeatHourly(t, c, r.start, nil, WithReopenOnFailure())
		assert.False(t, startHourly(t, c))
	})

	bubble(t, "it takes a tick that is over for as long as a slow clock could start it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.sleepUntil(time.Hour + 9*time.Minute)
		repeatHourly(t, c, r.start, nil)
		assert.Equal(t, 1, r.live(t, r.tickRow()))

		old := r.start.AddDate(-1, 0, 0)
		repeatHourly(t, c, old, nil)
		assert.Zero(t, r.faults.Claims(faultstore.Acquire, jobs.TickRow("job", old)))
		assert.True(t, startHourly(t, c), "the latest tick is still free")
	})

	bubble(t, "it sets no minimum hold", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		repeatHourly(t, c, r.start.Add(-time.Hour), nil, WithMinHold(time.Hour))
		assert.True(t, startHourly(t, c, WithMinHold(time.Hour)))
		reportedSkip(t, c, "the minimum hold of a run is still in force", WithMinHold(time.Hour), WithRepeat(r.start))
	})

	bubble(t, "it is recorded from its start, and a tick that falls due meanwhile stays free", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job", WithSchedule(everyHour), WithRepeat(r.start))
		r.sleepUntil(time.Hour)

		runs := history(t, c, "job")
		require.Len(t, runs, 1)
		assert.Equal(t, Running, runs[0].Outcome)
		assert.Equal(t, r.start.UTC(), runs[0].Tick)

		other := r.client(Config{})
		reportedSkip(t, other, "a repetition is still working, so this tick is skipped")
		reportedSkip(t, other, "is not repeated; to wait for the name, give WithWait enough time", WithRepeat(r.start))
		require.NoError(t, g.Unlock())
		assert.True(t, startHourly(t, other))
	})

	bubble(t, "a start with a minimum hold does not mistake it for the run of its own tick", func(t *testing.T) {
		r := newRig(t)
		r.sleepUntil(time.Hour - 55*time.Second)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithRepeat(r.start))
		r.sleepUntil(time.Hour)

		other := r.client(Config{})
		reportedSkip(t, other, "a repetition is still working", WithMinHold(time.Minute))
		time.AfterFunc(time.Minute, func() { assert.NoError(t, g.Unlock()) })
		assert.True(t, startHourly(t, other, WithMinHold(time.Minute), WithWait(2*time.Minute)))
	})

	bubble(t, "a backfill of short runs takes turns with a start that waits", func(t *testing.T) {
		r := newRig(t)
		slow := func() *Client { return r.on(&unluckyStore{Store: r.mem}, Config{}) }
		operator := slow()
		var backfill sync.WaitGroup
		defer backfill.Wait()
		backfill.Go(func() {
			for day := range 20 {
				_, err := operator.OncePerTick(t.Context(), "job", everyHour, works(8*time.Second, nil),
					WithRepeat(r.start.AddDate(0, 0, -1-day)), WithWait(time.Minute))
				assert.NoError(t, err)
			}
		})

		time.Sleep(time.Second)
		assert.True(t, startHourly(t, slow(), WithWait(time.Minute)))
		assert.Less(t, r.at(), 30*time.Second)
	})

	bubble(t, "it fails during a pause, and waits for a holder only on request", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		require.True(t, startHourly(t, c))
		require.NoError(t, c.Pause(t.Context(), "job", time.Minute, ""))
		reportedSkip(t, c, "is paused", WithRepeat(r.start))
		repeatHourly(t, c, r.start, nil, WithWait(2*time.Minute))
	})

	bubble(t, "it waits out an outage, and still takes its tick", func(t *testing.T) {
		r := newRig(t)
		r.afterGrant("job", func() { r.outageFor(time.Minute) })
		repeatHourly(t, r.client(Config{}), r.start, nil)
		assert.False(t, startHourly(t, r.healthy(Config{})))
	})

	bubble(t, "it ends the reports of a crash", func(t *testing.T) {
		r := newRig(t)
		r.crashHourly()
		time.Sleep(time.Minute)

		c := r.healthy(Config{})
		reportedSkip(t, c, "probably crashed")
		repeatHourly(t, c, r.start, nil)
		assert.False(t, startHourly(t, c))
	})

	for _, when := range []string{"before", "during", "after"} {
		bubble(t, "no run follows if a run that was cut off gives the tick back "+when+" the repetition", func(t *testing.T) {
			r := newRig(t)
			g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithReopenOnFailure())
			r.outage(errDown)
			time.Sleep(time.Minute)
			g.Fail(errExport)
			require.ErrorIs(t, g.Unlock(), ErrLost)
			giveBack := func() {
				r.faults.Clear()
				time.Sleep(5 * time.Second)
			}

			operator := faultstore.Wrap(r.mem)
			switch when {
			case "before":
				giveBack()
			case "during": // the repetition has just found the tick taken
				operator.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: r.tickRow(), Times: 1, After: giveBack})
			}
			c := r.on(operator, Config{})
			repeatHourly(t, c, r.start, nil)
			giveBack()

			r.sleepUntil(58 * time.Minute)
			assert.False(t, startHourly(t, c))
		})
	}

	bubble(t, "it is remembered until after the next tick", func(t *testing.T) {
		const quarter = multiplesOf(90 * 24 * time.Hour)
		c := newRig(t).client(Config{})
		next := quarter.Next(time.Now())
		old := next.Add(-3 * time.Duration(quarter))
		_, err := c.OncePerTick(t.Context(), "job", quarter, works(0, nil), WithRepeat(old))
		require.NoError(t, err)

		time.Sleep(time.Until(next) + store.MaxHold - time.Minute)
		assert.Len(t, history(t, c, "job"), 1)
	})

	bubble(t, "it works for a writer and a transaction, but not inside its own job or a transaction", func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(Config{})
		db := emptydb.Open(t)
		opts := []Option{WithSchedule(everyHour), WithRepeat(r.start)}
		repeat := func(ctx context.Context) error { return c.Do(ctx, "job", works(0, nil), opts...) }

		require.NoError(t, c.RWLock("job", 2).Write(t.Context(), works(0, nil), opts...))
		require.NoError(t, c.DoTx(t.Context(), db.DB, "job", noChange, opts...))
		assert.ErrorIs(t, c.Do(t.Context(), "job", repeat, opts...), ErrNested)
		assert.ErrorIs(t, c.DoTx(t.Context(), db.DB, "other", func(ctx context.Context, _ *sql.Tx) error {
			return repeat(ctx)
		}), ErrNested)
	})

	bubble(t, "only a past tick of a schedule is accepted", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.sleepUntil(time.Hour - time.Second)
		for tick, want := range map[time.Time]string{
			{}:                       "the zero time",
			r.start.Add(time.Hour):   "is in the future; the latest tick is 2000-01-01T00:00:00Z",
			r.start.Add(time.Second): "the tick before it is 2000-01-01T00:00:00Z",
		} {
			ran, err := c.OncePerTick(t.Context(), "job", everyHour, works(0, nil), WithRepeat(tick))
			assert.False(t, ran)
			assert.ErrorIs(t, err, ErrInvalid)
			assert.ErrorContains(t, err, want)
		}
		assert.ErrorIs(t, c.Do(t.Context(), "job", works(0, nil), WithRepeat(r.start)), ErrInvalid)
		assert.Zero(t, r.faults.Calls(faultstore.All))

		repeatHourly(t, c, r.start, nil)
		assert.Less(t, r.at(), time.Hour, "a repetition does not wait for the next tick")
	})
}

func TestStartWhoseReadsFailDoesNotBlameAPreviousRun(t *testing.T) {
	for name, hold := range map[string]Option{"the run is working": nil, "the run has left a hold": WithMinHold(time.Hour)} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			g := mustLock(t, r.healthy(Config{}), "job", WithSchedule(everyHour), hold)
			defer g.Unlock()
			time.Sleep(time.Minute)
			if hold != nil {
				require.NoError(t, g.Unlock())
			}

			r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)})
			assert.False(t, startHourly(t, r.client(Config{})))
			assert.Positive(t, r.faults.Hits())
		})
	}
}

func TestMissedTick(t *testing.T) {
	bubble(t, "only a success for the tick or a later one ends the alert", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		time.Sleep(time.Minute)
		assert.True(t, missesHourly(t, c, r.start), "the job has never run")

		repeatHourly(t, c, r.start, errExport)
		repeatHourly(t, c, r.start.Add(-time.Hour), nil)
		assert.True(t, missesHourly(t, c, r.start))

		repeatHourly(t, c, r.start, nil)
		for n := range 3 * jobs.Kept {
			repeatHourly(t, c, r.start.AddDate(0, 0, -1-n), nil)
		}
		assert.False(t, missesHourly(t, c, r.start))

		r.sleepUntil(time.Hour + time.Minute)
		assert.True(t, missesHourly(t, c, r.start.Add(time.Hour)))
		tick, missed, err := c.MissedTick(t.Context(), "job", everyHour, 2*time.Minute)
		require.NoError(t, err)
		assert.Equal(t, r.start.UTC(), tick, "the latest tick still has time")
		assert.False(t, missed)
	})

	bubble(t, "an outage is no missed tick, and hides no bad schedule", func(t *testing.T) {
		r := newRig(t)
		c := r.on(failingList{r.mem, func(string) error { return downError(errDown) }}, Config{})
		_, missed, err := c.MissedTick(t.Context(), "job", everyHour, time.Minute)
		assert.False(t, missed)
		assert.ErrorIs(t, err, ErrUnavailable)

		for want, schedule := range map[string]Schedule{
			"it is nil":       nil,
			"an interval":     scheduleFunc(func(t time.Time) time.Time { return t.Add(time.Hour) }),
			"never due again": scheduleFunc(func(time.Time) time.Time { return time.Time{} }),
			"the time zone": scheduleFunc(func(t time.Time) time.Time {
				return time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, t.Location())
			}),
		} {
			_, _, err = c.MissedTick(t.Context(), "job", schedule, time.Minute)
			assert.ErrorIs(t, err, ErrInvalid)
			assert.ErrorContains(t, err, want)
		}

		_, _, err = c.MissedTick(t.Context(), "job", everyHour, 0)
		assert.ErrorIs(t, err, ErrInvalid)
		_, _, err = c.MissedTick(t.Context(), "", everyHour, time.Minute)
		assert.ErrorIs(t, err, ErrInvalid)
	})

	bubble(t, "within reaches back before the first tick", func(t *testing.T) {
		r := newRig(t)
		fromNow := scheduleFunc(func(t time.Time) time.Time {
			if t.Before(r.start) {
				return r.start
			}
			return everyHour.Next(t)
		})
		_, _, err := r.client(Config{}).MissedTick(t.Context(), "job", fromNow, time.Minute)
		assert.ErrorIs(t, err, ErrInvalid)
		assert.ErrorContains(t, err, "no tick that is 1m0s old")
	})
}
