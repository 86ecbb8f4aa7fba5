package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// works returns a job that takes d, unless its context is canceled earlier.
func works(d time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return err
	}
}

// once calls Once for "job" with a hold of a minute, and expects no error.
func once(t *testing.T, c *Client) bool {
	t.Helper()
	ran, err := c.Once(t.Context(), "job", time.Minute, works(0, nil))
	require.NoError(t, err)
	return ran
}

func TestOnce(t *testing.T) {
	bubble(t, "one instance runs each tick", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		assert.Equal(t, []bool{true, false, false}, []bool{once(t, a), once(t, b), once(t, a)})
		time.Sleep(time.Minute)
		assert.True(t, once(t, b))
	})

	bubble(t, "a run that was broken does not do the tick", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(three()), "job", WithMinHold(time.Minute))
		defer g.Unlock()
		_, err := r.mem.Break(t.Context(), "job", g.Owner())
		require.NoError(t, err)
		ran, err := r.client(three()).Once(t.Context(), "job", time.Minute, works(0, nil))
		assert.False(t, ran)
		assert.ErrorIs(t, err, ErrHeld)
	})

	bubble(t, "options with which a tick would run twice are refused", func(t *testing.T) {
		c := newRig(t).client(three())
		refused := func(ctx context.Context, opt Option) {
			ran, err := c.Once(ctx, "job", time.Minute, works(0, nil), opt)
			assert.ErrorIs(t, err, ErrInvalid)
			assert.False(t, ran)
		}
		outer := mustLock(t, c, "job")
		refused(outer.Context(), WithJoin())
		require.NoError(t, outer.Unlock())
		require.True(t, once(t, c))
		refused(t.Context(), WithStandby())
	})

	bubble(t, "work that meets another held lock has failed", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.client(three()), "inner")
		c := r.client(three())
		ran, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
			_, err := c.TryLock(ctx, "inner")
			return err
		})
		assert.True(t, ran)
		assert.ErrorIs(t, err, ErrHeld)
	})

	bubble(t, "a run that outlasts its hold is reported", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		mustLock(t, a, "job", WithMinHold(time.Minute))
		time.Sleep(59 * time.Second)
		assert.False(t, once(t, a) || once(t, b))
		time.Sleep(2 * time.Second)
		for _, c := range []*Client{a, b} {
			ran, err := c.Once(t.Context(), "job", time.Minute, works(0, nil))
			assert.False(t, ran)
			assert.ErrorIs(t, err, ErrHeld)
			assert.ErrorContains(t, err, "still working after its minimum hold")
		}
	})

	bubble(t, "a hold may last 35 days, also after a crash", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.client(three()), "job", WithMinHold(store.MaxHold))
		time.Sleep(5 * time.Second)
		row, _ := r.row("job")
		assert.WithinDuration(t, r.start.Add(store.MaxHold), row.Expires, time.Millisecond)
	})
}

func TestOnceSkipsSilentlyOnlyForAnotherRun(t *testing.T) {
	for name, c := range map[string]struct {
		holder []Option
		isRun  bool
	}{
		"a plain lock":                    {},
		"a plain lock with a longer TTL":  {holder: []Option{WithTTL(5 * time.Minute)}},
		"a run without a record":          {[]Option{WithMinHold(10 * time.Minute), WithHistory(0)}, true},
		"a run with nearly the same hold": {[]Option{WithMinHold(9*time.Minute + 50*time.Second), WithHistory(0)}, true},
		"a recorded run with a short one": {[]Option{WithMinHold(time.Minute)}, true},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			holder := r.client(three())
			defer mustLock(t, holder, "job", c.holder...).Unlock()
			time.Sleep(20 * time.Second)
			for _, instance := range []*Client{holder, r.client(three())} {
				ran, err := instance.Once(t.Context(), "job", 10*time.Minute, works(0, nil))
				assert.False(t, ran)
				if c.isRun {
					assert.NoError(t, err)
				} else {
					assert.ErrorIs(t, err, ErrHeld)
				}
			}
		})
	}

	bubble(t, "a free name that is reserved for a waiter", func(t *testing.T) {
		r := newRig(t)
		holder := store.Claim{Name: "job", Owner: "a/1", TTL: time.Millisecond}
		_, _ = r.mem.Acquire(t.Context(), holder)
		_, _ = r.mem.Acquire(t.Context(), store.Claim{Name: "job", Owner: "b/1", TTL: time.Second, Waits: true})
		time.Sleep(holder.TTL)
		_, err := r.client(three()).Once(t.Context(), "job", time.Millisecond, works(0, nil))
		assert.ErrorIs(t, err, ErrHeld)
	})
}

// slowLogin is a store that delays all acquisitions, and optionally all reads, until a given time.
type slowLogin struct {
	*memory.Store
	until time.Time
	reads bool
}

func (s slowLogin) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	time.Sleep(time.Until(s.until))
	return s.Store.Acquire(ctx, c)
}

func (s slowLogin) Get(ctx context.Context, name string) (store.Lease, error) {
	if s.reads {
		time.Sleep(time.Until(s.until))
	}
	return s.Store.Get(context.WithoutCancel(ctx), name)
}

func TestScheduledRunWaitsForTheStore(t *testing.T) {
	for name, fault := range map[string]faultstore.Fault{
		"it refuses":         {Ops: faultstore.Acquire, Fail: downError(errors.New("refused"))},
		"it loses responses": {Ops: faultstore.Acquire, Lose: unclearError(errors.New("reset"))},
	} {
		bubble(t, name+" for a while", func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(fault)
			time.AfterFunc(5*time.Second, r.faults.Clear)
			ran := make(chan bool, 3)
			for range 3 {
				c := r.client(three())
				go func() {
					did, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
						time.Sleep(40 * time.Second)
						return ctx.Err() // the work must not inherit the timeout of the wait
					})
					assert.NoError(t, err)
					ran <- did
				}()
			}
			assert.Equal(t, []bool{false, false, true}, []bool{<-ran, <-ran, <-ran})
			runs := history(t, r.healthy(three()), "job")
			require.Len(t, runs, 1)
			assert.Positive(t, runs[0].Late)
		})
	}

	for hold, wait := range map[time.Duration]time.Duration{time.Minute: 30 * time.Second, store.MaxHold: 5 * time.Minute} {
		bubble(t, fmt.Sprint("for ", wait, " with a hold of ", hold), func(t *testing.T) {
			r := newRig(t)
			r.outage(downError(errors.New("refused")))
			_, err := r.client(three()).Lock(t.Context(), "job", WithMinHold(hold))
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.NotErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, wait, r.at())
		})
	}

	bubble(t, "the row of its own lost attempt is not another instance's", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Lose: unclearError(errors.New("reset")), Times: 1})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: downError(errors.New("refused"))})
		time.AfterFunc(15*time.Second, r.faults.Clear)
		assert.True(t, once(t, r.client(three())))
	})

	bubble(t, "TryLock makes one attempt", func(t *testing.T) {
		r := newRig(t)
		r.outage(downError(errors.New("refused")))
		_, err := r.client(three()).TryLock(t.Context(), "job", WithMinHold(time.Minute))
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
	})

	bubble(t, "the caller may leave", func(t *testing.T) {
		r := newRig(t)
		r.outage(downError(errors.New("refused")))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := r.client(three()).Lock(ctx, "job", WithMinHold(time.Minute))
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, 2*time.Second, r.at())
	})
}

func TestFirstAttemptOfAScheduledRunEndsBeforeATickCouldRunTwice(t *testing.T) {
	for hold, wait := range map[time.Duration]time.Duration{7 * time.Second: 7 * time.Second, 100 * time.Millisecond: time.Second} {
		bubble(t, fmt.Sprint("a first attempt that hangs ends after ", wait), func(t *testing.T) {
			r := newRig(t)
			slow := r.failing(1, func(store.Claim) bool { return true }, func(apply func()) error {
				time.Sleep(7500 * time.Millisecond)
				apply()
				return nil
			})
			ran, err := r.on(slow, Config{}).Once(t.Context(), "job", hold, works(0, nil))
			assert.False(t, ran)
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.NotErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, wait, r.at())
			time.Sleep(8 * time.Second)
			assert.Zero(t, r.live(t, ""), "the late grant is given back")
		})
	}

	// The grant comes after 1.5 s, which is more than half of the hold.
	for name, c := range map[string]struct {
		earlierRun, slowReads, runs bool
	}{
		"a slow first attempt counts if a read finds the name free": {runs: true},
		"but not after the run of an instance whose clock is ahead": {earlierRun: true},
		"and not if reads are too slow to rule that out":            {earlierRun: true, slowReads: true},
	} {
		bubble(t, name, func(t *testing.T) {
			const hold = 2 * time.Second
			r := newRig(t)
			if c.earlierRun {
				require.NoError(t, r.client(three()).Do(t.Context(), "job", works(0, nil), WithMinHold(hold), WithHistory(0)))
				time.Sleep(900 * time.Millisecond)
			}
			st := slowLogin{r.mem, time.Now().Add(1500 * time.Millisecond), c.slowReads}
			ran, err := r.on(st, Config{}).Once(t.Context(), "job", hold, works(0, nil))
			assert.Equal(t, c.runs, ran)
			assert.Equal(t, !c.runs, errors.Is(err, ErrUnavailable), err)
			time.Sleep(time.Until(st.until)) // the hung call returns
		})
	}
}

// The scheduler starts the job every 15 minutes from 03:00 to 06:45, but it is due only once a day.
func TestRepeatedTicksCatchUpAMissedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t) // it is midnight
		const day = 24 * time.Hour
		var done []time.Duration
		tick := func() {
			c := r.client(Config{})
			if r.at() == 2*day+3*time.Hour { // a deploy
				time.AfterFunc(time.Second, func() { _ = c.Close(t.Context()) })
			}
			_, _ = c.Once(t.Context(), "report", 12*time.Hour, func(ctx context.Context) error {
				if _ = works(time.Minute, nil)(ctx); ctx.Err() == nil {
					done = append(done, r.at()-time.Minute)
				}
				return ctx.Err()
			}, WithReopenOnFailure())
		}
		for at := time.Duration(0); at < 4*day; at += 15 * time.Minute {
			down := at >= day && at < day+5*time.Hour
			if hour := at % day / time.Hour; hour >= 3 && hour <= 6 && !down {
				r.sleepUntil(at)
				tick()
			}
		}
		assert.Equal(t, []time.Duration{3 * time.Hour, day + 5*time.Hour, 2*day + 3*time.Hour + 15*time.Minute, 3*day + 3*time.Hour}, done)
	})
}
