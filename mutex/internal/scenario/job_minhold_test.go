package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestScheduledJob runs a job in three instances, at each tick of their own clocks.
func TestScheduledJob(t *testing.T) {
	const ticks, interval, minHold = 50, 10 * time.Second, 3 * time.Second
	for _, work := range []time.Duration{time.Millisecond, 900 * time.Millisecond, 2 * time.Second} {
		bubble(t, fmt.Sprintf("work of %v", work), func(t *testing.T) {
			r := newRig(t)
			var runs atomic.Int64
			for _, late := range []time.Duration{0, 300 * time.Millisecond, time.Second} {
				c := r.healthy(three())
				for tick := range ticks {
					time.AfterFunc(time.Duration(tick)*interval+late, func() {
						err := c.Do(context.Background(), "job", func(context.Context) error {
							runs.Add(1)
							time.Sleep(work)
							return nil
						}, WithMinHold(minHold))
						if err != nil {
							require.ErrorIs(t, err, ErrHeld)
						}
					})
				}
			}
			time.Sleep(ticks * interval)
			require.EqualValues(t, ticks, runs.Load())
		})
	}
}

func TestMinHold(t *testing.T) {
	const minHold = 10 * time.Second
	bubble(t, "the refusal says that the work is done", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job", WithMinHold(minHold))
		r.sleepUntil(time.Second)
		require.NoError(t, g.Unlock())

		_, err := b.Lock(t.Context(), "job", WithMinHold(minHold))
		held := &HeldError{}
		require.ErrorAs(t, err, &held)
		require.True(t, held.Done())
		require.Equal(t, store.FinishedOwner(g.Owner()), held.Lease.Owner)
		require.Equal(t, 9*time.Second, held.Lease.Left)
		require.ErrorContains(t, err, "it is free again in 9s")
		require.ErrorContains(t, err, "stays locked: the run of")

		asked := r.faults.Claims(faultstore.Acquire, "job")
		next := mustLock(t, b, "job") // waits for the end of the hold
		require.LessOrEqual(t, r.faults.Claims(faultstore.Acquire, "job")-asked, 11, "once a second")
		require.WithinRange(t, time.Now(), r.start.Add(minHold), r.start.Add(minHold+50*time.Millisecond))
		require.NoError(t, next.Unlock())
		_, found := r.row("job")
		require.False(t, found, "without a minimum hold the row is deleted")
	})

	bubble(t, "a wait bridges an outage, but not the hold", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		r.outage(errors.New("down"))
		time.AfterFunc(time.Second, r.faults.Clear)
		g := mustLock(t, a, "job", WithMinHold(minHold), WithWait(5*time.Second))
		require.NoError(t, g.Unlock())
		_, err := b.Lock(t.Context(), "job", WithMinHold(minHold), WithWait(5*time.Second))
		require.ErrorIs(t, err, ErrHeld)
		require.Greater(t, r.at(), 5*time.Second)
	})
}

func TestMinHoldUnderFaults(t *testing.T) {
	const minHold = 10 * time.Second
	bubble(t, "the process dies", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.client(three()), "job", WithMinHold(minHold))
		r.sleepUntil(4 * time.Second)
		r.outage(errors.New("the process is dead"))
		next := mustLock(t, r.healthy(three()), "job")
		require.GreaterOrEqual(t, r.at(), minHold)
		require.Less(t, r.at(), minHold+100*time.Millisecond)
		require.NoError(t, next.Unlock())
	})

	bubble(t, "the process dies after the hold", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.client(three()), "job", WithMinHold(minHold))
		r.sleepUntil(2 * minHold)
		r.outage(errors.New("the process is dead"))
		next := mustLock(t, r.healthy(three()), "job")
		require.Less(t, r.at(), 2*minHold+3100*time.Millisecond, "after the hold, only the TTL counts")
		require.NoError(t, next.Unlock())
	})

	bubble(t, "the response to the release is lost", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job", WithMinHold(minHold))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Lose: unclearError(errors.New("cut"))})
		require.NoError(t, g.Unlock())
		require.Equal(t, store.FinishedOwner(g.Owner()), r.owner("job"))
	})

	bubble(t, "the release fails", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job", WithMinHold(minHold))
		r.outage(errors.New("down"))
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		r.faults.Clear()
		for range 2 { // the first refusal leads to a cleanup, which must not free the name
			_, err := c.TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrHeld)
		}
		require.Equal(t, store.FinishedOwner(g.Owner()), r.owner("job"))
	})

	bubble(t, "if the caller leaves before it gets the lock, the lock is free at once", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		ctx, cancel := context.WithCancel(t.Context())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, After: cancel, Delay: 100 * time.Millisecond})
		_, err := c.Lock(ctx, "job", WithMinHold(minHold))
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(time.Second)
		_, found := r.row("job")
		require.False(t, found)
	})

	bubble(t, "a lock that its caller did not get, and an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Lose: unclearError(errDown)}) // granted
		r.outage(errDown)
		_, err := c.Lock(t.Context(), "job", WithMinHold(time.Hour))
		require.ErrorIs(t, err, ErrUnavailable)
		r.sleepUntil(30 * time.Minute)
		require.Less(t, r.faults.Calls(faultstore.Release), 60)
		r.faults.Clear()
		time.Sleep(time.Minute)
		_, found := r.row("job")
		require.False(t, found, "the work has not been done")
	})

	bubble(t, "an Acquire that executes after the hold is over does not lock the name again", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		g := mustLock(t, c, "job", WithMinHold(minHold), WithWait(time.Minute)) // by a second attempt, with the same owner ID
		require.NoError(t, g.Unlock())
		time.Sleep(minHold)
		r.faults.Free()
		synctest.Wait()
		_, found := r.row("job")
		require.False(t, found)
	})
}

func TestMinHoldBreakAndBadInput(t *testing.T) {
	const minHold = 10 * time.Second
	bubble(t, "an operator releases the name early", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, mustLock(t, c, "job", WithMinHold(minHold)).Unlock())
		_, err := r.mem.Break(t.Context(), "job", r.owner("job"))
		require.NoError(t, err)
		mustLock(t, c, "job", WithMinHold(minHold))
	})

	t.Run("bad input", func(t *testing.T) {
		c, err := New(memory.New(), Config{})
		require.NoError(t, err)
		for _, d := range []time.Duration{-1, 0, store.MaxHold + 1} {
			_, err := c.Lock(t.Context(), "job", WithMinHold(d))
			require.ErrorIs(t, err, ErrInvalid)
			require.ErrorContains(t, err, "WithMinHold")
		}
		c, err = New(struct{ store.Store }{memory.New()}, Config{})
		require.NoError(t, err)
		_, err = c.Lock(t.Context(), "job", WithMinHold(time.Second))
		require.ErrorIs(t, err, ErrMisconfigured)
		require.NotContains(t, err.Error(), "\n")
	})
}

func TestFailedWorkReleasesTheNameEarly(t *testing.T) {
	for name, tc := range map[string]struct {
		work   func(context.Context) error
		option Option
		want   error // of the next try
	}{
		"an error":               {func(context.Context) error { return errDown }, WithReopenOnFailure(), nil},
		"a panic":                {func(context.Context) error { panic("a bug") }, WithReopenOnFailure(), nil},
		"not after a success":    {func(context.Context) error { return nil }, WithReopenOnFailure(), ErrHeld},
		"not without the option": {func(context.Context) error { return errDown }, nil, ErrHeld},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			func() {
				defer func() { _ = recover() }()
				_ = r.client(three()).Do(t.Context(), "job", tc.work, WithMinHold(time.Hour), tc.option)
			}()
			g, err := r.healthy(three()).TryLock(t.Context(), "job")
			require.ErrorIs(t, err, tc.want)
			require.NoError(t, g.Unlock())
		})
	}
}
