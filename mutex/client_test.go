package mutex

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
	"github.com/aaravsoft/leasehold/store/memory"
)

// requireIdle checks that a client has forgotten all of its callers and locks.
func requireIdle(t *testing.T, c *Client) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	require.Empty(t, c.queues)
	require.Empty(t, c.sets)
	require.Empty(t, c.waiters)
	require.Empty(t, c.held)
	require.Zero(t, c.limiter.Waiting())
	require.Nil(t, c.limiter.probe)
}

// TestNothingIsLeft counts goroutines: an idle client has none.
func TestNothingIsLeft(t *testing.T) {
	for name, round := range map[string]func(t *testing.T, r *rig, c *Client){
		"lock and unlock": func(t *testing.T, _ *rig, c *Client) {
			require.NoError(t, mustLock(t, c, "job").Unlock())
		},
		"lock and lose": func(t *testing.T, r *rig, c *Client) {
			g := mustLock(t, c, "job")
			_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: g.Owner()}})
			require.NoError(t, err)
			<-g.Context().Done()
			require.ErrorIs(t, g.Unlock(), ErrLost)
		},
		"a canceled wait": func(t *testing.T, r *rig, c *Client) {
			if r.other == nil {
				r.other = mustLock(t, r.healthy(Config{TTL: 24 * time.Hour}), "job")
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.Lock(ctx, "job")
			require.ErrorIs(t, err, ErrHeld)
		},
		"a failed acquire": func(t *testing.T, r *rig, c *Client) {
			r.outage(errDown)
			_, err := c.TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrUnavailable)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			round(t, r, c)
			synctest.Wait()
			before := goroutines.Bubble()
			for range pace.ExhaustiveOrQuick(1000, 200) {
				round(t, r, c)
			}
			r.settle(c)
			synctest.Wait()
			require.LessOrEqual(t, goroutines.Bubble(), before)
			requireIdle(t, c)
			if r.other != nil {
				require.NoError(t, r.other.Unlock())
			}
		})
	}
}

func TestCallersThatLeaveAreForgotten(t *testing.T) {
	locks := maps.Clone(nameAndSet)
	for _, n := range []int{3, 20} { // the client waits differently for large sets
		locks[fmt.Sprint(n, " slots")] = func(ctx context.Context, c *Client, opts ...Option) (*Guard, error) {
			return c.Counted("job", n).Lock(ctx, opts...)
		}
	}
	for kind, lock := range locks {
		for name, fault := range map[string]faultstore.Fault{
			"around the grant":      {Ops: faultstore.Acquire, Delay: 10 * time.Millisecond},
			"while a request hangs": {Ops: faultstore.Acquire, HangAfter: true},
		} {
			bubble(t, kind+", "+name, func(t *testing.T) {
				r := newRig(t)
				c := r.client(Config{})
				r.faults.Add(fault)
				for timeout := 2 * time.Millisecond; timeout < 20*time.Millisecond; timeout += 2 * time.Millisecond {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					if g, err := lock(ctx, c); err == nil {
						require.NoError(t, g.Unlock())
					}
					cancel()
					time.Sleep(5 * time.Second)
					requireIdle(t, c)
				}
			})
		}
		bubble(t, kind+", each while the request of the previous one is in flight", func(t *testing.T) {
			r := newRig(t)
			c := r.client(Config{})
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 10 * time.Millisecond})
			for n := range 200 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+n%19)*time.Millisecond)
				if g, err := lock(ctx, c); err == nil {
					require.NoError(t, g.Unlock())
				}
				cancel()
			}
			time.Sleep(5 * time.Second)
			requireIdle(t, c)
		})
		bubble(t, kind+", because of Close", func(t *testing.T) {
			r := newRig(t)
			c := r.client(Config{})
			other, err := r.healthy(Config{}).LockAll(t.Context(), c.Counted("job", 20).names)
			require.NoError(t, err)
			go func() {
				_, err := lock(t.Context(), c)
				assert.ErrorIs(t, err, ErrClosed)
			}()
			time.Sleep(time.Second)
			require.NoError(t, c.Close(t.Context()))
			requireIdle(t, c)
			require.NoError(t, other.Unlock())
		})
		bubble(t, kind+", because of Close while the client itself holds every name", func(t *testing.T) {
			c := newRig(t).client(Config{})
			go func() {
				for {
					g, err := lock(t.Context(), c)
					if err != nil {
						assert.ErrorIs(t, err, ErrClosed)
						return
					}
					context.AfterFunc(g.Context(), func() { assert.NoError(t, g.Unlock()) })
				}
			}()
			time.Sleep(time.Second)
			require.NoError(t, c.Close(t.Context()))
			requireIdle(t, c)
		})
		bubble(t, kind+", while the limiter is full", func(t *testing.T) {
			r := newRig(t)
			c := r.client(Config{MaxInFlight: 1})
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 5 * time.Second})
			go func() { assert.NoError(t, c.Do(t.Context(), "slow", func(context.Context) error { return nil })) }()
			synctest.Wait()
			_, err := lock(t.Context(), c, WithWait(time.Second))
			require.ErrorIs(t, err, ErrUnavailable)
			time.Sleep(10 * time.Second)
			require.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
			requireIdle(t, c)
		})
	}
}

func TestOverloadLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 900 * time.Millisecond})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		const callers = 1500
		for n := range callers {
			go func() { _ = c.Do(ctx, fmt.Sprint(n), func(context.Context) error { return nil }) }()
		}
		synctest.Wait()
		require.Less(t, r.faults.Calls(faultstore.Acquire), callers, "the others wait in the limiter")
		time.Sleep(time.Minute)
		requireIdle(t, c)
	})
}

func TestLoadSheddingLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{MaxInFlight: 10})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 100 * time.Millisecond})
		var rejected atomic.Int32
		for n := range 1500 { // five times the capacity, for three seconds and in three of the limiter's queues
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond<<(n%3))
				defer cancel()
				if errors.Is(c.Do(ctx, fmt.Sprint(n), func(context.Context) error { return nil }), ErrOverloaded) {
					rejected.Add(1)
				}
			}()
			time.Sleep(2 * time.Millisecond)
		}
		require.Positive(t, rejected.Load())
		time.Sleep(time.Minute)
		requireIdle(t, c)
	})
}

func TestStoreGetsOneBreakerUnlessNoBreakerIsSet(t *testing.T) {
	c, err := New(memory.New(), Config{})
	require.NoError(t, err)
	require.NotNil(t, c.breaker)
	c, err = New(memory.New(), Config{NoBreaker: true})
	require.NoError(t, err)
	require.Nil(t, c.breaker)
	b, err := breaker.New(memory.New(), breaker.Config{})
	require.NoError(t, err)
	c, err = New(faultstore.Wrap(b), Config{})
	require.NoError(t, err)
	require.Same(t, b, c.breaker)
	_, err = New(memory.New(), Config{Breaker: breaker.Config{Failures: -1}})
	require.ErrorIs(t, err, ErrInvalid)
}

func TestOwnerIDsAreUnique(t *testing.T) {
	seen := map[string]bool{}
	for _, host := range []string{"app", strings.Repeat("h", 253), "", "odd\nhost name\x00", strings.Repeat("🔒", 100)} {
		instance := defaultInstance(host, nil)
		require.NoError(t, store.ValidateInstance(instance))
		for range 2000 {
			owner := store.NewOwner(instance)
			require.NoError(t, store.ValidateOwner(owner))
			require.False(t, seen[owner])
			seen[owner] = true
		}
	}
	require.Contains(t, defaultInstance("", errors.New("no host name")), "unknown:")
}

func TestLimiterLearnsTheLagOfTheReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lag = 300 * time.Millisecond
		r := newRig(t)
		c := r.on(slowReplicas{r.mem, lag}, Config{})
		require.NoError(t, mustLock(t, c, "job").Unlock())
		require.Equal(t, lag, c.limiter.Lag)
	})
}

type hangingWrites struct{ *memory.Store }

func (hangingWrites) Acquire(ctx context.Context, _ store.Claim) (store.Lease, error) {
	<-ctx.Done()
	return store.Lease{}, downError(ctx.Err())
}

func TestCloseDoesNotWaitForTheBoundedBacklogOfJobRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.on(hangingWrites{r.mem}, three())
		const most = jobs.Kept * jobs.MaxJobs
		for range most + 5 {
			c.recorder.Begin(jobs.Run{Name: "job", Owner: "a/run", Outcome: jobs.Failed}, time.Hour)
		}
		assert.Len(t, c.recorder.Unwritten("job"), most)
		require.ErrorContains(t, c.Close(t.Context()), "the history lacks the outcome of 10005 run(s)")
		assert.LessOrEqual(t, r.at(), 20*time.Second)
	})
}
