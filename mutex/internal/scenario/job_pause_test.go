package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// intercepted is a store in which a test decides what happens to each write. apply performs the write.
type intercepted struct {
	*memory.Store
	send func(c store.Claim, apply func()) error
}

func (w intercepted) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return intercept(w, c, func() (store.Lease, error) { return w.Store.Acquire(context.WithoutCancel(ctx), c) })
}

func (w intercepted) Renew(ctx context.Context, c []store.Claim) ([]store.Result, error) {
	return intercept(w, c[0], func() ([]store.Result, error) { return w.Store.Renew(context.WithoutCancel(ctx), c) })
}

func (w intercepted) Release(ctx context.Context, c []store.Claim) ([]store.Result, error) {
	return intercept(w, c[0], func() ([]store.Result, error) { return w.Store.Release(context.WithoutCancel(ctx), c) })
}

func intercept[T any](w intercepted, c store.Claim, write func() (T, error)) (none T, _ error) {
	var result T
	var resultErr error
	if err := w.send(c, func() { result, resultErr = write() }); err != nil {
		return none, err
	}
	return result, resultErr
}

// mishaps are the ways in which a write fails.
var mishaps = map[string]func(apply func()) error{
	"refused": func(func()) error { return downError(errors.New("refused")) },
	"dropped": func(func()) error { return unclearError(errors.New("reset")) },
	"lost":    func(apply func()) error { apply(); return unclearError(errors.New("reset")) },
	"late": func(apply func()) error {
		time.AfterFunc(3*time.Second, apply)
		return unclearError(errors.New("reset"))
	},
}

// failing returns a store in which the nth of the chosen writes fails in the given way.
func (r *rig) failing(nth int32, chosen func(store.Claim) bool, mishap func(func()) error) intercepted {
	var n atomic.Int32
	return intercepted{r.mem, func(c store.Claim, apply func()) error {
		if chosen(c) && n.Add(1) == nth {
			return mishap(apply)
		}
		apply()
		return nil
	}}
}

func TestPause(t *testing.T) {
	bubble(t, "a running job finishes first, and no run follows", func(t *testing.T) {
		r := newRig(t)
		a, operator := r.client(three()), r.client(Config{Instance: "ada"})
		go func() { assert.NoError(t, a.Do(t.Context(), "job", works(10*time.Second, nil))) }()
		synctest.Wait()
		require.NoError(t, operator.Pause(t.Context(), "job", 72*time.Hour, "moving: the archive"))
		assert.InDelta(t, 10, r.at().Seconds(), 0.3)
		require.NoError(t, operator.Close(t.Context()))

		time.Sleep(71 * time.Hour)
		ran, err := a.Once(t.Context(), "job", time.Minute, works(0, nil))
		assert.False(t, ran)
		assert.ErrorIs(t, err, ErrHeld)
		assert.ErrorContains(t, err, `"job" is paused until 2000-01-04T00:00:10Z ("[paused by ada] moving: the archive")`)
		time.Sleep(time.Hour)
		assert.True(t, once(t, a))
	})

	// The lengths lie on both sides of the limit below which a store shortens a row (the never-shorten rule).
	for _, length := range []time.Duration{time.Second, 50 * time.Second, 70 * time.Second, store.MaxHold} {
		bubble(t, fmt.Sprint("a pause of ", length, " neither ends nor extends the minimum hold"), func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			require.True(t, once(t, c))
			time.Sleep(10 * time.Second)
			for range 2 {
				require.NoError(t, c.Pause(t.Context(), "job", length, ""))
			}
			row, _ := r.row("job")
			assert.Equal(t, max(length, 50*time.Second), row.Left)
			assert.True(t, r.start.Equal(row.Acquired), "it is the same row: the name was never free")
			require.NoError(t, c.Resume(t.Context(), "job"))
			r.sleepUntil(time.Minute - time.Millisecond)
			assert.False(t, once(t, c))
			r.sleepUntil(time.Minute)
			assert.True(t, once(t, c))
		})
	}

	bubble(t, "a later pause replaces an earlier one, and Resume ends it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, c.Pause(t.Context(), "job", 4*time.Hour, "first"))
		time.Sleep(time.Hour)
		require.NoError(t, c.Pause(t.Context(), "job", 2*time.Hour, "second"))
		row, _ := r.row("job")
		assert.Equal(t, 2*time.Hour, row.Left)
		time.Sleep(time.Minute)
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.Equal(t, []string{"paused 1m0s second", "paused 1h0m0s first"}, told(history(t, c, "job")))
		assert.True(t, once(t, c))
	})

	bubble(t, "Resume leaves a holder and a minimum hold alone", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, c.Resume(t.Context(), "job"))
		g := mustLock(t, c, "job", WithMinHold(time.Minute), WithMetadata("paused by nobody"))
		require.NoError(t, c.Resume(t.Context(), "job"))
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Resume(t.Context(), "job"))
		assert.False(t, once(t, c))
	})

	bubble(t, "errors", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for _, err := range []error{
			c.Pause(t.Context(), "job", 0, ""), c.Pause(t.Context(), "job", store.MaxHold+1, ""), c.Pause(t.Context(), "", time.Hour, ""),
			c.Pause(t.Context(), "job", time.Hour, strings.Repeat("x", 1000)), c.Pause(t.Context(), store.Records+"job", time.Hour, ""),
			c.Do(t.Context(), store.Records+"job", works(0, nil)), c.Do(t.Context(), "job", works(0, nil), WithHistory(-1)),
		} {
			assert.ErrorIs(t, err, ErrInvalid)
		}
		assert.ErrorContains(t, c.Pause(t.Context(), "job", time.Hour, "\xff"), "invalid note: it must be valid UTF-8")
		mustLock(t, c, "job")
		ctx, cancel := context.WithTimeout(t.Context(), 1100*time.Millisecond) // between two requests
		defer cancel()
		err := c.Pause(ctx, "job", time.Hour, "")
		assert.ErrorIs(t, err, ErrHeld)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestEachStepOfAPauseIsSafeAndARepeatedCallFinishes(t *testing.T) {
	const day, slack = 24 * time.Hour, time.Minute
	// The second call is a shorter Pause, or else a Resume.
	for _, c := range []struct{ hold, pause, second time.Duration }{
		{23 * time.Hour, 36 * time.Hour, 0}, {time.Hour, 36 * time.Hour, 0}, {23 * time.Hour, time.Hour, 0}, {time.Millisecond, time.Hour, 0},
		{23 * time.Hour, 36 * time.Hour, day}, {30 * day, 35 * day, 0}, {time.Hour, 35 * day, 20 * day},
	} {
		for name, mishap := range mishaps {
			for nth := range int32(4) {
				bubble(t, fmt.Sprint(c, " ", name, " ", nth+1), func(t *testing.T) {
					r := newRig(t)
					job, operator := r.healthy(three()), r.on(r.failing(nth+1, func(c store.Claim) bool { return c.Name == "job" }, mishap), three())
					require.NoError(t, job.Do(t.Context(), "job", works(0, nil), WithMinHold(c.hold)))
					require.NoError(t, job.Pause(t.Context(), "job", c.pause, "why"))
					time.Sleep(time.Second)
					call := func() error {
						if c.second > 0 {
							return operator.Pause(t.Context(), "job", c.second, "why")
						}
						return operator.Resume(t.Context(), "job")
					}
					end := r.start.Add(max(c.hold, c.second))
					if err := call(); err != nil {
						require.ErrorIs(t, err, ErrUnavailable)
						if row, found := r.row("job"); found && c.pause < store.MaxHold {
							assert.False(t, row.Expires.Before(end), "the name is released early")
							assert.True(t, jobs.IsPause(row) || row.Expires.Before(end.Add(slack)), "the name stays locked, and does not say why")
						}
						require.NoError(t, call())
					}
					time.Sleep(10 * time.Second)
					row, _ := r.row("job")
					assert.Equal(t, c.second > 0, jobs.IsPause(row))
					if end.After(time.Now()) {
						assert.WithinRange(t, row.Expires, end, end.Add(slack))
					} else {
						assert.Zero(t, row.Left)
					}
				})
			}
		}
	}
}

func TestLateWriteOfOneCallDoesNotUndoTheNext(t *testing.T) {
	for _, hold := range []time.Duration{time.Millisecond, time.Hour} {
		for nth := range int32(8) {
			bubble(t, fmt.Sprint(hold, " ", nth+1), func(t *testing.T) {
				r := newRig(t)
				require.NoError(t, r.healthy(three()).Do(t.Context(), "job", works(0, nil), WithMinHold(hold)))
				time.Sleep(time.Second)
				c := r.on(r.failing(nth+1, func(c store.Claim) bool { return c.Name == "job" }, mishaps["late"]), three())
				_ = c.Pause(t.Context(), "job", 90*time.Minute, "first")
				_ = c.Resume(t.Context(), "job")
				if c.Pause(t.Context(), "job", 24*time.Hour, "second") != nil {
					require.NoError(t, c.Pause(t.Context(), "job", 24*time.Hour, "second"))
				}
				time.Sleep(23 * time.Hour)
				row, _ := r.row("job")
				assert.True(t, jobs.IsPause(row))
				assert.Contains(t, row.Metadata, "second")
			})
		}
	}
}

func TestPauseDuringAResumeKeepsItsMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		other := r.healthy(three())
		require.NoError(t, other.Do(t.Context(), "job", works(0, nil), WithMinHold(time.Hour)))
		require.NoError(t, other.Pause(t.Context(), "job", 24*time.Hour, "first"))
		removesMark := func(c store.Claim) bool { return c.Name == "job" && store.IsFinished(c.Owner) && c.Metadata == "" }
		c := r.on(r.failing(1, removesMark, func(apply func()) error {
			err := other.Pause(t.Context(), "job", 90*time.Minute, "second")
			apply()
			return err
		}), three())
		require.ErrorIs(t, c.Resume(t.Context(), "job"), ErrUnclear)
		row, _ := r.row("job")
		assert.True(t, jobs.IsPause(row))

		require.NoError(t, c.Resume(t.Context(), "job"))
		row, _ = r.row("job")
		assert.Equal(t, time.Hour, row.Left)
	})
}

// lagging is a store with a replica that shows each row only after a delay.
type lagging struct {
	intercepted
	lag *atomic.Int64
}

func (s lagging) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	shown := make([]time.Time, len(leases))
	for i, l := range leases {
		if row, err := s.Get(ctx, l.Name); err == nil && time.Since(row.Renewed) >= time.Duration(s.lag.Load()) {
			shown[i] = row.Expires
		}
	}
	return shown, nil
}

func TestPauseAndResumeWaitForTheReplicas(t *testing.T) {
	bubble(t, "also when they are repeated", func(t *testing.T) {
		r := newRig(t)
		st := lagging{r.failing(0, func(store.Claim) bool { return false }, nil), &atomic.Int64{}}
		c := r.on(st, Config{})
		for _, call := range []func() error{
			func() error { return c.Pause(t.Context(), "job", time.Hour, "") },
			func() error { return c.Resume(t.Context(), "job") },
		} {
			st.lag.Store(int64(time.Hour))
			for range 2 {
				err := call()
				assert.ErrorIs(t, err, ErrNotConfirmed)
				assert.ErrorIs(t, err, ErrUnclear)
			}
			st.lag.Store(int64(2 * time.Second))
			began := time.Now()
			require.NoError(t, call())
			assert.InDelta(t, 2.2, time.Since(began).Seconds(), 0.2)
		}
		assert.Zero(t, r.live(t, ""))
	})

	bubble(t, "a failover that loses the pause before the check is noticed", func(t *testing.T) {
		r := newRig(t)
		c := r.on(lagging{r.failing(1, func(c store.Claim) bool { return c.Name != "job" && !c.Record }, func(apply func()) error {
			_, err := r.mem.Break(t.Context(), "job", r.owner("job"))
			apply()
			return err
		}), &atomic.Int64{}}, Config{})
		assert.ErrorIs(t, c.Pause(t.Context(), "job", time.Hour, ""), ErrUnclear)
	})
}

func TestPauseDoesNotWaitForever(t *testing.T) {
	bubble(t, "a job cannot pause itself, but can have that done after its Unlock", func(t *testing.T) {
		c, later := newRig(t).client(three()), make(chan error)
		require.NoError(t, c.Do(t.Context(), "job", func(ctx context.Context) error {
			assert.ErrorIs(t, c.Pause(ctx, "job", time.Hour, ""), ErrNested)
			go func() {
				background, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
				defer cancel()
				later <- c.Pause(background, "job", time.Hour, "")
			}()
			synctest.Wait()
			return c.Pause(ctx, "another job", time.Hour, "")
		}))
		assert.NoError(t, <-later)
	})

	bubble(t, "a job can wait for the run of another job", func(t *testing.T) {
		c := newRig(t).client(three())
		g := mustLock(t, c, "another job")
		time.AfterFunc(time.Second, func() { assert.NoError(t, g.Unlock()) })
		assert.NoError(t, c.Do(t.Context(), "job", func(ctx context.Context) error {
			return c.Pause(ctx, "another job", time.Hour, "")
		}))
	})

	bubble(t, "Close ends the wait for a holder", func(t *testing.T) {
		r := newRig(t)
		g, c := mustLock(t, r.client(three()), "job"), r.client(three())
		time.AfterFunc(time.Second, func() { assert.NoError(t, c.Close(t.Context())) })
		assert.ErrorIs(t, c.Pause(t.Context(), "job", time.Hour, ""), ErrClosed)
		assert.Equal(t, time.Second, r.at())
		require.NoError(t, g.Unlock())
		_, err := r.client(three()).Once(t.Context(), "job", time.Minute, works(0, nil))
		assert.ErrorIs(t, err, ErrHeld, "the name is still reserved for the pause, so no instance does this tick")
	})

	bubble(t, "Close waits for a write that is on its way, or reports it", func(t *testing.T) {
		r := newRig(t)
		c := r.on(intercepted{r.mem, func(_ store.Claim, apply func()) error { time.Sleep(time.Second); apply(); return nil }}, three())
		go func() { assert.NoError(t, c.Pause(t.Context(), "job", time.Hour, "")) }()
		synctest.Wait()
		brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorContains(t, c.Close(brief), "a Pause or a Resume is still waiting for the store")
		require.NoError(t, c.Close(t.Context()))
		row, _ := r.row("job")
		assert.True(t, jobs.IsPause(row))
	})
}
