package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// trip fails acquisitions until the client's breaker opens.
func (r *rig) trip(c *Client) {
	r.t.Helper()
	for n := 0; stateOf(c).Breaker.Phase == breaker.Closed; n++ {
		require.Less(r.t, n, 100, "the breaker does not open")
		_, err := via(r.t, c).TryLock(r.t.Context(), "probe")
		require.ErrorIs(r.t, err, ErrUnavailable)
		time.Sleep(100 * time.Millisecond)
	}
}

func TestBreaker(t *testing.T) {
	bubble(t, "an open breaker does not stop renewals", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 15 * time.Second, Breaker: breaker.Config{OpenFor: time.Hour}})
		var guards []*Guard
		for n := range 20 {
			guards = append(guards, mustLock(t, c, nth(n)))
		}
		r.outage(errDown)
		r.trip(c)
		r.sleepUntil(3 * time.Second)
		r.faults.Clear()
		time.Sleep(50 * time.Second)
		require.Equal(t, breaker.Open, stateOf(c).Breaker.Phase)
		for _, g := range guards {
			require.NoError(t, g.Err())
			require.NoError(t, g.Unlock())
		}
	})

	bubble(t, "Lock keeps waiting, TryLock does not", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 15 * time.Second, Breaker: breaker.Config{OpenFor: 5 * time.Second}})
		r.outage(errDown)
		r.trip(c)
		r.faults.Clear()
		began, next := r.at(), time.Until(stateOf(c).Breaker.NextProbe)

		_, err := via(t, c).TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrUnavailable)
		require.NotErrorIs(t, err, ErrHeld)
		require.Equal(t, began, r.at())

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = via(t, c).Lock(ctx, "job")
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, r.at()-began)

		ctx, cancel = context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		calls := r.faults.Calls(faultstore.Acquire)
		g, err := via(t, c).Lock(ctx, "job")
		require.NoError(t, err)
		require.InDelta(t, next, r.at()-began, float64(10*time.Millisecond), "the next attempt comes when the breaker allows it")
		require.Equal(t, 1, r.faults.Calls(faultstore.Acquire)-calls)
		require.NoError(t, g.Unlock())
	})
}

func TestBreakerDuringAnOutage(t *testing.T) {
	bubble(t, "an outage of three TTLs: bounded load, losses when the trust window ends, quick recovery", func(t *testing.T) {
		const processes, ttl = 200, 3 * time.Second
		r := newRig(t)
		holder := r.client(Config{TTL: ttl})
		held := mustLock(t, holder, "held")
		last := r.lastRenewalBefore(1500 * time.Millisecond)
		r.outage(errDown)
		var wg sync.WaitGroup
		var mu sync.Mutex
		var recovered []time.Duration
		for n := range processes {
			c := r.client(Config{TTL: ttl})
			wg.Go(func() {
				g, err := via(t, c).Lock(context.Background(), nth(n)) // each process waits for a different name
				if assert.NoError(t, err) {
					mu.Lock()
					recovered = append(recovered, r.at())
					mu.Unlock()
					assert.NoError(t, g.Unlock())
				}
			})
		}
		require.Equal(t, last+2700*time.Millisecond, r.doneAt(held.Context()), "exactly at the end of the trust window")
		r.sleepUntil(1500*time.Millisecond + 3*ttl)
		attempts := r.faults.Calls(faultstore.Acquire)
		t.Logf("%d attempts to acquire in an outage of %v, by %d waiting processes", attempts, 3*ttl, processes)
		// Per process: about 6 until its breaker opens, then one every 0.8 to 1.2 s.
		require.Less(t, attempts, processes*(6+12))
		back := r.at()
		r.faults.Clear()
		wg.Wait()
		for _, at := range recovered {
			require.LessOrEqual(t, at-back, 2*time.Second)
		}
		_ = held.Unlock()
	})

	bubble(t, "if only acquisitions fail, no held lock is lost", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: downError(errDown)})
		_, err := via(t, c).Lock(t.Context(), "other", WithWait(time.Minute))
		require.ErrorIs(t, err, ErrUnavailable)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
}

func TestBreakerReportsItsState(t *testing.T) {
	bubble(t, "each change is reported once, without a mutex held", func(t *testing.T) {
		r := newRig(t)
		var mu sync.Mutex
		var seen []breaker.Phase
		cfg := three()
		var c *Client
		cfg.Hooks.Breaker = func(s breaker.State) {
			_ = c.Health(context.Background()) // a hook may call the client
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, s.Phase)
		}
		c = r.client(cfg)
		r.outage(errDown)
		r.trip(c)
		r.faults.Clear()
		require.NoError(t, mustLock(t, c, "job").Unlock())
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, []breaker.Phase{breaker.Open, breaker.HalfOpen, breaker.Closed}, seen)
	})

	bubble(t, "health", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		time.Sleep(1500 * time.Millisecond)
		h := c.Health(t.Context())
		require.NoError(t, h.Store)
		require.Equal(t, 1, h.Held)
		require.Zero(t, h.AtRisk)
		require.WithinDuration(t, time.Now(), h.LastRenewal, 600*time.Millisecond)

		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		began := r.at()
		h = c.Health(t.Context())
		require.ErrorIs(t, h.Store, ErrUnavailable)
		require.Equal(t, 2*time.Second, r.at()-began, "bounded")
		r.faults.Clear()
		r.faults.Free()
		time.Sleep(time.Second)
		_ = g.Unlock()

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, c.Health(ctx).Store, context.Canceled)
		require.NoError(t, c.Close(t.Context()))
		require.ErrorIs(t, c.Health(t.Context()).Store, ErrClosed)
	})
}

var _ store.Store = (*breaker.Store)(nil)
