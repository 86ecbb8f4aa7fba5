package scenario_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// distant is a store whose surveys take time, and can fail.
type distant struct {
	*faultstore.Store
	r       *rig
	took    time.Duration
	fail    func(context.Context) error // nil: none fails
	surveys atomic.Int32
}

func (r *rig) distant(roundTrip time.Duration) *distant {
	return &distant{Store: r.faults, r: r, took: roundTrip}
}

func (d *distant) Survey(ctx context.Context, names []string) (store.Survey, error) {
	d.surveys.Add(1)
	defer time.Sleep(d.took)
	if d.fail != nil {
		if err := d.fail(ctx); err != nil {
			return store.Survey{}, err
		}
	}
	return d.r.mem.Survey(ctx, names)
}

// together calls lock n times at once. All calls must succeed.
func together(t *testing.T, n int, lock func(i int) (*Guard, error)) {
	all := make(Guards, n)
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			var err error
			all[i], err = lock(i)
			assert.NoError(t, err)
		})
	}
	callers.Wait()
	require.NoError(t, all.Unlock())
}

// logged returns a logger for the level Info, and a function that returns its lines.
func logged() (*slog.Logger, func() []string) {
	var text strings.Builder
	return slog.New(slog.NewTextHandler(&text, nil)), func() []string {
		synctest.Wait()
		return slices.Collect(strings.Lines(text.String()))
	}
}

func TestEveryNameGetsItsTurn(t *testing.T) {
	for _, n := range []int{6, 20} {
		for _, times := range [][2]time.Duration{{0, 0}, {150 * time.Millisecond, 0}, {time.Millisecond, 5 * time.Second}} {
			bubble(t, fmt.Sprintf("%d names, work and pause %v", n, times), func(t *testing.T) {
				c := newRig(t).client(Config{})
				names := slotNames("tenant", n)
				set, turns := c.Any("tenants", names...), map[string]int{}
				for range 3 * n {
					g, err := set.Lock(t.Context())
					require.NoError(t, err)
					turns[g.Name()]++
					require.NoError(t, g.Do(workFor(times[0])))
					time.Sleep(times[1])
				}
				for _, name := range names {
					assert.Equal(t, 3, turns[name], name)
				}
			})
		}
	}
}

func TestAFreeSlotIsFoundHoweverShortTheWaitIs(t *testing.T) {
	ctx, brief := context.Background(), WithWait(100*time.Millisecond)
	bubble(t, "many callers, far from the store", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 80 * time.Millisecond})
		set := r.on(r.distant(80*time.Millisecond), Config{}).Counted("job", 200)
		together(t, 200, func(int) (*Guard, error) { return set.Lock(ctx, brief) })
		require.Equal(t, 200, r.faults.Calls(faultstore.Acquire))
		require.Equal(t, 3*80*time.Millisecond, r.at(), "a survey, the grants, the releases")
	})
	bubble(t, "slow replicas", func(t *testing.T) {
		r := newPairRig(t)
		r.set(func() { r.lag = 500 * time.Millisecond })
		set := r.client(Config{}).Counted("job", 16)
		together(t, 16, func(int) (*Guard, error) { return set.Lock(ctx, brief) })
	})
	bubble(t, "as many processes as slots", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 4 * time.Millisecond})
		together(t, 80, func(int) (*Guard, error) {
			return r.on(r.distant(4*time.Millisecond), Config{}).Counted("job", 80).TryLock(ctx)
		})
	})
	bubble(t, "but a store that does not respond at all gets few requests", func(t *testing.T) {
		r := newRig(t)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		require.ErrorIs(t, r.client(Config{}).Counted("job", 1000).Do(ctx, workFor(0), WithWait(5*time.Second)), ErrUnavailable)
		require.Less(t, r.faults.Calls(faultstore.Acquire), 40)
	})
	for _, n := range []int{5, 20} {
		bubble(t, fmt.Sprintf("the rows of %d other slots are locked", n-1), func(t *testing.T) {
			r := newRig(t)
			set := r.client(Config{}).Counted("job", n)
			lockTimeout := func() { time.Sleep(1500 * time.Millisecond) }
			for _, name := range slotNames("job", n)[1:] {
				r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: name, Before: lockTimeout, Fail: &UnavailableError{Busy: true}})
			}
			require.NoError(t, set.Do(ctx, workFor(2*time.Second), WithWait(200*time.Millisecond)))
			time.Sleep(5 * time.Second)
			before := r.faults.Calls(faultstore.Acquire)
			require.NoError(t, set.Do(ctx, workFor(0), WithWait(0)))
			require.Equal(t, before+1, r.faults.Calls(faultstore.Acquire), "rows that were locked come last")
		})
	}
}

func TestCallersThatDoNotWaitKeepThePauses(t *testing.T) {
	ctx := context.Background()
	bubble(t, "after failures, while a request hangs", func(t *testing.T) {
		r := newRig(t)
		st := r.distant(time.Millisecond)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		r.outage(errDown)
		_, err := r.on(st, Config{NoBreaker: true}).Counted("job", 5).TryLock(ctx)
		require.ErrorIs(t, err, ErrUnavailable)
		require.Less(t, int(st.surveys.Load())+r.faults.Calls(faultstore.Acquire), 60)
	})
	bubble(t, "after a survey of many names", func(t *testing.T) {
		r := newRig(t)
		st := r.distant(100 * time.Millisecond)
		set := r.on(st, Config{}).Counted("job", 900)
		for _, name := range slotNames("job", 900) {
			_, err := r.mem.Acquire(ctx, store.Claim{Name: name, Owner: "other/a", TTL: time.Hour})
			require.NoError(t, err)
		}
		var callers sync.WaitGroup
		for range 60 {
			callers.Go(func() {
				_, err := set.TryLock(ctx)
				assert.ErrorContains(t, err, `lock "job": 900 of 900 are taken: "job`)
			})
			time.Sleep(50 * time.Millisecond)
		}
		callers.Wait()
		require.EqualValues(t, 4, st.surveys.Load(), "one a second")
	})
}

func TestASilentStoreOpensTheBreakerOfASet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		st := r.distant(0)
		st.fail = func(ctx context.Context) error {
			if r.at() > time.Minute {
				return nil
			}
			<-ctx.Done()
			return downError(ctx.Err())
		}
		log, lines := logged()
		c := r.on(st, Config{Logger: log})
		set := c.Counted("job", 5)
		for range 5 {
			require.ErrorIs(t, set.Do(t.Context(), workFor(0), WithWait(0)), ErrUnavailable)
		}
		began := r.at()
		require.ErrorIs(t, set.Do(t.Context(), workFor(0), WithWait(0)), ErrUnavailable)
		require.Equal(t, began, r.at())
		require.Equal(t, breaker.Open, stateOf(c).Breaker.Phase)
		require.Regexp(t, `WARN .*locks cannot be taken" name=job err=.*timed out`, lines()[0])
		require.NoError(t, set.Do(t.Context(), workFor(0)))
	})
}

func TestWaitingOutlastsMaintenance(t *testing.T) {
	ctx, missing := context.Background(), &MisconfiguredError{Remedy: "create the table"}
	for _, slots := range []int{0, 3, 20} {
		bubble(t, fmt.Sprint(slots, " slots"), func(t *testing.T) {
			r := newRig(t)
			st := r.distant(0)
			var repaired time.Duration
			st.fail = func(context.Context) error {
				if r.at() < repaired {
					return missing
				}
				return nil
			}
			breakFor := func(d time.Duration) {
				repaired = r.at() + d
				r.faults.Add(faultstore.Fault{Ops: faultstore.All, Fail: missing})
				time.AfterFunc(d, r.faults.Clear)
			}
			log, lines := logged()
			c := r.on(st, Config{Logger: log})
			do := func(opts ...Option) (time.Duration, error) {
				began := time.Now()
				if slots == 0 {
					err := c.Do(ctx, "job", workFor(0), opts...)
					return time.Since(began), err
				}
				err := c.Counted("job", slots).Do(ctx, workFor(0), opts...)
				return time.Since(began), err
			}
			expect := func(least time.Duration, want error, opts ...Option) {
				t.Helper()
				took, err := do(opts...)
				require.ErrorIs(t, err, want)
				require.InDelta(t, least+time.Second/2, took, float64(time.Second/2))
			}

			expect(0, nil)
			breakFor(4 * time.Second)
			expect(0, ErrMisconfigured, WithWait(0))
			expect(4*time.Second, nil)
			require.Len(t, lines(), 2)
			require.Regexp(t, `WARN .*locks cannot be taken.*create the table`, lines()[0])
			require.Contains(t, lines()[1], "locks can be taken again")

			breakFor(10 * time.Minute)
			expect(limits.MaxOutage, ErrMisconfigured)
			expect(0, ErrMisconfigured)
			expect(repaired-r.at(), nil, WithStandby())
			require.Less(t, len(lines()), 2+12, "a warning a minute")
		})
	}
}

func TestHoldersThatAllWaitForAFurtherSlot(t *testing.T) {
	ctx := context.Background()
	bubble(t, "in one process, one is refused and the others go on", func(t *testing.T) {
		set := newRig(t).client(three()).Counted("job", 3)
		holders := fill(t, set, 3)
		var refused atomic.Int32
		var callers sync.WaitGroup
		for _, g := range holders {
			_, err := set.TryLock(g.Context())
			require.ErrorIs(t, err, ErrHeld)
			callers.Go(func() {
				if err := g.Do(func(ctx context.Context) error { return set.Do(ctx, workFor(0)) }); err != nil {
					assert.ErrorIs(t, err, ErrNested)
					refused.Add(1)
				}
			})
			synctest.Wait()
		}
		callers.Wait()
		require.EqualValues(t, 1, refused.Load())
	})
	bubble(t, "in several processes, the log says so", func(t *testing.T) {
		r := newRig(t)
		log, lines := logged()
		set := r.client(Config{Logger: log}).Counted("job", 2)
		own, other := fill(t, set, 1), fill(t, r.client(Config{}).Counted("job", 2), 1)
		time.AfterFunc(time.Minute, func() { _ = other.Unlock() })
		require.NoError(t, set.Do(ctx, workFor(0), WithParent(own.Context())))
		require.Len(t, lines(), 1)
		require.Regexp(t, `WARN .*nested Lock.* name=job`, lines()[0])
	})
}
