package scenario_test

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// crashHourly begins a run of the hourly job "job", whose process never reaches the database again. It returns after one second.
func (r *rig) crashHourly(opts ...Option) {
	dying := &unluckyStore{Store: r.mem, mishap: crashes}
	victim, err := New(dying, Config{})
	require.NoError(r.t, err)
	g := mustLock(r.t, victim, "job", append(opts, WithSchedule(everyHour))...)
	time.Sleep(time.Second)
	dying.crash()

	r.t.Cleanup(func() {
		_ = g.Unlock()
		_ = victim.Close(context.Background())
	})
}

// deleteRow does what "break --now" or a failover does.
func (r *rig) deleteRow(name string) {
	results, err := r.mem.Release(r.t.Context(), []store.Claim{{Name: name, Owner: r.owner(name), Record: true}})
	require.NoError(r.t, err)
	require.NoError(r.t, results[0].Err)
}

func TestReopenOnCrash(t *testing.T) {
	for name, option := range map[string]Option{"with": WithReopenOnCrash(), "without": nil} {
		bubble(t, "the first start after the TTL retries, "+name+" the option", func(t *testing.T) {
			r := newRig(t)
			r.crashHourly(WithReopenOnCrash())
			var log bytes.Buffer
			c := r.healthy(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})

			r.sleepUntil(29 * time.Second)
			assert.False(t, startHourly(t, c, option), "the run seems to be working")
			r.sleepUntil(31 * time.Second)
			assert.True(t, startHourly(t, c, option))
			r.sleepUntil(58 * time.Minute)
			assert.False(t, startHourly(t, c))

			assert.Equal(t, map[Outcome]int{Succeeded: 1, Unfinished: 1}, outcomesOf(t, c, r.start))
			synctest.Wait()
			assert.Equal(t, option != nil, bytes.Contains(log.Bytes(), []byte("retrying a run that has probably crashed")))
		})
	}

	bubble(t, "a later start does not retry a run that lacked the option", func(t *testing.T) {
		r := newRig(t)
		r.crashHourly(WithReopenOnFailure())
		time.Sleep(time.Minute)
		reportedSkip(t, r.healthy(Config{}), "probably crashed", WithReopenOnCrash())
	})

	bubble(t, "a long run keeps the others out, and its success keeps the tick for the usual time", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithReopenOnCrash())
		r.sleepUntil(30 * time.Minute)
		assert.False(t, startHourly(t, r.healthy(Config{}), WithReopenOnCrash()))
		require.NoError(t, g.Unlock())

		row, _ := r.row(r.tickRow())
		assert.True(t, store.IsFinished(row.Owner))
		assert.Equal(t, 90*time.Minute, row.Left)
	})

	bubble(t, "a failure is retried without a warning", func(t *testing.T) {
		r := newRig(t)
		var log bytes.Buffer
		c := r.client(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		_, err := c.OncePerTick(t.Context(), "job", everyHour, works(time.Second, errExport), WithReopenOnCrash())
		require.ErrorIs(t, err, errExport)
		assert.True(t, startHourly(t, c, WithReopenOnCrash()))
		synctest.Wait()
		assert.NotContains(t, log.String(), "crashed")
	})

	bubble(t, "it costs one read", func(t *testing.T) {
		requests := func(option Option) int {
			r := newRig(t)
			lists := &listCounter{Store: r.mem}
			counted := faultstore.Wrap(lists)
			require.True(t, startHourly(t, r.on(counted, Config{}), option, WithHistory(0)))
			return counted.Calls(faultstore.All) + int(lists.lists.Load())
		}
		assert.Equal(t, requests(nil)+1, requests(WithReopenOnCrash()))
	})

	bubble(t, "it needs a schedule, and no minimum hold", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		for want, opts := range map[string][]Option{
			"has no schedule":    nil,
			"remove WithMinHold": {WithSchedule(everyHour), WithMinHold(time.Minute)},
			"a minimum hold":     {WithSchedule(everyHour), WithMinHold(time.Minute), WithRepeat(r.start)},
		} {
			err := c.Do(t.Context(), "job", works(0, nil), append(opts, WithReopenOnCrash())...)
			assert.ErrorIs(t, err, ErrInvalid)
			assert.ErrorContains(t, err, want)
		}
		assert.Zero(t, r.faults.Calls(faultstore.All))
		assert.True(t, startHourly(t, c, WithReopenOnCrash(), WithReopenOnFailure()))
	})
}

func TestTickAndOutcomeAgree(t *testing.T) {
	untilCanceled := func(ctx context.Context) { <-ctx.Done() }
	for name, test := range map[string]struct {
		work func(ctx context.Context, r *rig, cancel func()) error
		want Outcome
	}{
		"a success":            {func(context.Context, *rig, func()) error { return nil }, Succeeded},
		"an unknown outcome":   {func(context.Context, *rig, func()) error { return unclearError(errDown) }, Failed},
		"nil at the limit":     {func(ctx context.Context, _ *rig, _ func()) error { untilCanceled(ctx); return nil }, Stopped},
		"nil at a shutdown":    {func(_ context.Context, _ *rig, cancel func()) error { cancel(); return nil }, Stopped},
		"nil after a loss":     {func(ctx context.Context, r *rig, _ func()) error { r.deleteRow("job"); untilCanceled(ctx); return nil }, Lost},
		"a name found lost":    {func(_ context.Context, r *rig, _ func()) error { r.deleteRow("job"); return nil }, Lost},
		"a slot found lost":    {func(_ context.Context, r *rig, _ func()) error { r.deleteRow("job/reader 2"); return nil }, Lost},
		"a tick's row lost":    {func(_ context.Context, r *rig, _ func()) error { r.deleteRow(r.tickRow()); return nil }, Succeeded},
		"an outage at the end": {func(_ context.Context, r *rig, _ func()) error { r.outageFor(40 * time.Second); return nil }, Succeeded},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_ = r.client(Config{}).RWLock("job", 2).Write(ctx, func(ctx context.Context) error {
				time.Sleep(time.Second)
				return test.work(ctx, r, cancel)
			}, WithSchedule(everyHour), WithReopenOnCrash(), WithMaxHold(time.Minute))
			synctest.Wait()
			assert.True(t, test.want == Succeeded || r.live(t, r.tickRow()) == 0, "the tick is given back at once")

			time.Sleep(5 * time.Minute)
			c := r.healthy(Config{})
			require.Equal(t, test.want, history(t, c, "job")[0].Outcome)
			assert.Equal(t, test.want != Succeeded, startHourly(t, c, WithReopenOnCrash()))
			assert.False(t, startHourly(t, c, WithReopenOnCrash()))
			assert.Zero(t, r.live(t, "job"))
		})
	}

	bubble(t, "a success counts before this client has stored it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job", WithSchedule(everyHour), WithReopenOnCrash())
		synctest.Wait()
		r.deleteRow(r.tickRow())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		require.NoError(t, g.Unlock())
		assert.False(t, startHourly(t, c, WithReopenOnCrash()))
	})

	bubble(t, "a success counts if the next start comes between its release and its record", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithReopenOnCrash())
		synctest.Wait()
		r.deleteRow(r.tickRow())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Before: func() { time.Sleep(100 * time.Millisecond) }})
		go func() { assert.NoError(t, g.Unlock()) }()
		synctest.Wait()
		assert.False(t, startHourly(t, r.healthy(Config{}), WithReopenOnCrash()))
	})

	bubble(t, "a success counts after a backfill and a failed repetition, but not for the next tick", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		require.True(t, startHourly(t, c, WithReopenOnCrash()))
		r.deleteRow(r.tickRow())
		for n := range 2 * jobs.Kept {
			repeatHourly(t, c, r.start.AddDate(0, 0, -1-n), nil, WithReopenOnCrash())
		}
		repeatHourly(t, c, r.start, errExport, WithReopenOnCrash())

		_, err := c.Lock(t.Context(), "job", WithSchedule(everyHour), WithReopenOnCrash())
		held := requireHeld(t, err)
		assert.True(t, held.Done())
		assert.Equal(t, time.Hour-r.at(), held.Lease.Left)

		r.sleepUntil(time.Hour)
		assert.True(t, startHourly(t, c, WithReopenOnCrash()))
	})
}

func requireHeld(t *testing.T, err error) (held *HeldError) {
	require.ErrorAs(t, err, &held)
	return held
}

func TestStartThatCannotReadTheHistory(t *testing.T) {
	// unreadable returns a client that cannot read the history for a while.
	unreadable := func(r *rig, lasts time.Duration, err error) *Client {
		until := time.Now().Add(lasts)
		return r.on(failingList{r.mem, func(string) error {
			if time.Now().Before(until) {
				return err
			}
			return nil
		}}, Config{})
	}
	denied := &store.MisconfiguredError{Remedy: "grant SELECT"}

	bubble(t, "it leaves a tick free that may have succeeded", func(t *testing.T) {
		r := newRig(t)
		ran, err := unreadable(r, time.Hour, denied).OncePerTick(t.Context(), "job", everyHour, works(0, nil), WithReopenOnCrash())
		assert.False(t, ran)
		assert.ErrorIs(t, err, ErrMisconfigured)
		assert.Zero(t, r.live(t, "job")+r.live(t, r.tickRow()))

		assert.True(t, startHourly(t, unreadable(r, time.Minute, downError(errDown)), WithReopenOnCrash()))
		assert.GreaterOrEqual(t, r.at(), time.Minute)
	})

	bubble(t, "it does not outlast the minimum hold that has taken its tick", func(t *testing.T) {
		r := newRig(t)
		_, err := r.healthy(Config{}).Once(t.Context(), "job", time.Minute, works(0, nil))
		require.NoError(t, err)
		r.sleepUntil(45 * time.Second)

		assert.False(t, startHourly(t, unreadable(r, 20*time.Second, downError(errDown)), WithMinHold(time.Minute)))
	})

	bubble(t, "its deadline holds while the reads of other starts hang", func(t *testing.T) {
		r := newRig(t)
		var reads atomic.Int32
		c := r.on(failingList{r.mem, func(string) error {
			reads.Add(1)
			time.Sleep(5 * time.Second)
			return nil
		}}, Config{})

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var starts sync.WaitGroup
		for i := range 100 {
			starts.Go(func() {
				_, err := c.OncePerTick(ctx, nth(i), everyHour, works(0, nil), WithReopenOnCrash())
				assert.ErrorIs(t, err, context.DeadlineExceeded)
			})
		}
		starts.Wait()
		assert.Less(t, r.at(), 2*time.Second)
		assert.EqualValues(t, 4, reads.Load())
		time.Sleep(time.Minute) // the reads return
	})

	for name, test := range map[string]struct {
		err, want error
	}{
		"during an outage": {downError(errDown), ErrUnavailable},
		"at all":           {denied, ErrMisconfigured},
	} {
		bubble(t, "it reports its skip during a repetition, if it cannot read "+name, func(t *testing.T) {
			r := newRig(t)
			r.sleepUntil(time.Hour - 30*time.Second)
			g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithRepeat(r.start))
			defer g.Unlock()
			r.sleepUntil(time.Hour)

			c := unreadable(r, time.Hour, test.err)
			ran, err := c.OncePerTick(t.Context(), "job", everyHour, works(0, nil), WithMinHold(30*time.Second))
			assert.False(t, ran)
			assert.ErrorIs(t, err, test.want)
		})
	}
}

func TestRepetitionOfACrashedRun(t *testing.T) {
	for name, option := range map[string]Option{"with": WithReopenOnCrash(), "without": nil} {
		for result, err := range map[string]error{"succeeds": nil, "fails": errExport} {
			bubble(t, "it "+result+" "+name+" the option, while the row of that run is still there", func(t *testing.T) {
				r := newRig(t)
				r.crashHourly(WithReopenOnCrash(), WithTTL(10*time.Minute))
				r.deleteRow("job")

				c := r.healthy(Config{})
				repeatHourly(t, c, r.start, err, option, WithWait(0))
				r.sleepUntil(58 * time.Minute)
				assert.Equal(t, err != nil, startHourly(t, c))
			})
		}
	}

	bubble(t, "it leaves the tick to a run that is just finishing it", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job", WithSchedule(everyHour), WithReopenOnCrash())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.tickRow(), Before: func() { time.Sleep(100 * time.Millisecond) }})
		go func() { assert.NoError(t, g.Unlock()) }()
		synctest.Wait()

		c := r.healthy(Config{})
		repeatHourly(t, c, r.start, errExport)
		r.sleepUntil(58 * time.Minute)
		assert.False(t, startHourly(t, c))
	})

	bubble(t, "it does not run before it has replaced the row of that run", func(t *testing.T) {
		r := newRig(t)
		r.crashHourly(WithReopenOnCrash(), WithTTL(10*time.Minute))
		r.deleteRow("job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.tickRow(), Times: 1, Fail: downError(errDown)})

		c := r.client(Config{})
		repeatHourly(t, c, r.start, nil)
		r.sleepUntil(58 * time.Minute)
		assert.False(t, startHourly(t, c))
	})

	bubble(t, "it does not reopen the tick of a run that lacked the option", func(t *testing.T) {
		r := newRig(t)
		r.crashHourly()
		time.Sleep(time.Minute)
		c := r.healthy(Config{})
		repeatHourly(t, c, r.start, errExport, WithReopenOnCrash())
		assert.False(t, startHourly(t, c, WithReopenOnCrash()))
	})
}
