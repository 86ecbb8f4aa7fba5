package scenario_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

// TestSlowStoreUnderOverload sends 100 requests per second for one lock. Each has a deadline, and the store is so slow
// that only a few can be served. Nearly as much work must be done under the lock as the store allows.
func TestSlowStoreUnderOverload(t *testing.T) {
	const work = 50 * time.Millisecond
	for _, test := range []struct {
		slow     faultstore.Op
		latency  time.Duration // of a slow call
		deadline time.Duration
		notes    bool // each caller has different metadata, so no other caller can use its grant
	}{
		{faultstore.Acquire, 20 * time.Millisecond, 2 * time.Second, true},
		{faultstore.Acquire, 100 * time.Millisecond, 2 * time.Second, true},
		{faultstore.Acquire, 700 * time.Millisecond, 2 * time.Second, false},
		{faultstore.All, 200 * time.Millisecond, 500 * time.Millisecond, false},
		{faultstore.All, 600 * time.Millisecond, time.Second, false},
		{faultstore.Acquire, time.Second, 800 * time.Millisecond, false},
	} {
		slow, turn := "an Acquire", test.latency+work
		if test.slow == faultstore.All {
			slow, turn = "every call", turn+test.latency // of the release
		}
		bubble(t, fmt.Sprintf("%s takes %v, callers wait %v", slow, test.latency, test.deadline), func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(faultstore.Fault{Ops: test.slow, Before: func() { time.Sleep(test.latency / 2) }, Delay: test.latency / 2})
			c := r.client(Config{})
			var served inside
			var done atomic.Int64
			var callers sync.WaitGroup
			for n := 0; r.at() < 30*time.Second; n++ {
				callers.Go(func() {
					ctx, cancel := context.WithTimeout(context.Background(), test.deadline)
					defer cancel()
					var opts []Option
					if test.notes {
						opts = append(opts, WithMetadata(fmt.Sprint("request ", n)))
					}
					if g, err := c.Lock(ctx, "job", opts...); err == nil {
						defer g.Unlock()
						served.enter(g)
						defer served.leave()
						select {
						case <-time.After(work):
							done.Add(1)
						case <-g.Context().Done():
						}
					}
				})
				time.Sleep(10 * time.Millisecond)
			}
			callers.Wait()
			served.check(t)
			possible := int(r.at() / turn)
			t.Logf("%d locks, work done %d times, possible %d times", served.total, done.Load(), possible)
			require.Greater(t, int(done.Load()), possible*2/3)
			time.Sleep(time.Minute) // for the last request, whose callers have left
		})
	}
}

// TestBusyNameIsNoOverload sends 200 requests per second for one name, of which about 55 can be served.
func TestBusyNameIsNoOverload(t *testing.T) {
	bubble(t, "each caller whose wait ends hears that the name is held", func(t *testing.T) {
		r := newRig(t)
		half := 2 * time.Millisecond // of a round trip
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Before: func() { time.Sleep(half) }, Delay: half})
		c := r.client(Config{})
		var refused atomic.Int64
		var callers sync.WaitGroup
		for ; r.at() < 5*time.Second; time.Sleep(5 * time.Millisecond) {
			callers.Go(func() {
				g, err := c.Lock(t.Context(), "job", WithWait(time.Second))
				if err != nil {
					refused.Add(1)
					assert.ErrorIs(t, err, ErrHeld)
					assert.NotErrorIs(t, err, ErrUnavailable)
					return
				}
				time.Sleep(10 * time.Millisecond)
				assert.NoError(t, g.Unlock())
			})
		}
		callers.Wait()
		require.Greater(t, int(refused.Load()), 400)
	})
}

// In TestOwnMetadata, each caller of one process has a deadline and its own metadata, so that process often needs a new
// owner ID while it is next in line. The callers of the other process lock in a loop.
func TestOwnMetadata(t *testing.T) {
	bubble(t, "both processes get a fair share", func(t *testing.T) {
		r := newRig(t)
		half := 2 * time.Millisecond // of a round trip
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Before: func() { time.Sleep(half) }, Delay: half})
		requests, loops := r.client(Config{}), r.client(Config{})
		var served, looped atomic.Int64
		work := func(ctx context.Context, c *Client, done *atomic.Int64, opts ...Option) {
			if g, err := c.Lock(ctx, "job", opts...); err == nil {
				time.Sleep(100 * time.Millisecond)
				_ = g.Unlock()
				done.Add(1)
			}
		}
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				for r.at() < time.Minute {
					work(t.Context(), loops, &looped)
				}
			})
		}
		for n := 0; r.at() < time.Minute; n++ {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				work(ctx, requests, &served, WithMetadata(fmt.Sprint("request ", n)))
			})
			time.Sleep(100 * time.Millisecond)
		}
		all.Wait()
		require.InDelta(t, served.Load(), looped.Load(), 120, "of 580 locks")
	})
}

// In TestOwnMetadataLoad, another process holds the lock for a long time. 200 callers per second, each with its own
// metadata, must not cause more than a few requests.
func TestOwnMetadataLoad(t *testing.T) {
	bubble(t, "rule 15: callers with their own metadata cause few requests", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.healthy(Config{}), "job")
		c := r.client(Config{})
		var all sync.WaitGroup
		for n := 0; r.at() < 20*time.Second; n++ {
			all.Go(func() {
				_, err := c.Lock(t.Context(), "job", WithMetadata(fmt.Sprint("request ", n)), WithWait(time.Second))
				assert.ErrorIs(t, err, ErrHeld)
			})
			time.Sleep(5 * time.Millisecond)
		}
		all.Wait()
		require.Less(t, r.faults.Calls(faultstore.Acquire), 20*9)
		require.Less(t, r.faults.Calls(faultstore.Release), 20*9)
	})
}

// In TestDeadlineAmongLoops, a caller with a deadline needs the lock briefly. Two callers without deadlines take turns
// holding it, for longer than the first caller has left after its wait.
func TestDeadlineAmongLoops(t *testing.T) {
	bubble(t, "a caller with a deadline is served in its turn", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		for range 2 {
			go func() {
				for r.at() < time.Minute {
					g := assertLock(t, c, "job")
					time.Sleep(2900 * time.Millisecond)
					_ = g.Unlock()
				}
			}()
		}
		for r.at() < time.Minute {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(context.Background(), 6*time.Second)
			g, err := c.Lock(ctx, "job")
			require.NoError(t, err)
			require.NoError(t, g.Unlock())
			cancel()
		}
		time.Sleep(10 * time.Second)
	})
}
