package scenario_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

func TestWaiting(t *testing.T) {
	bubble(t, "ten thousand waiters of one name in one process", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 5 * time.Second})
		var in inside
		var wg sync.WaitGroup
		for range 10_000 {
			wg.Go(func() {
				g, err := via(t, c).Lock(context.Background(), "job")
				if !assert.NoError(t, err) {
					return
				}
				in.enter(g)
				time.Sleep(time.Millisecond)
				in.leave()
				assert.NoError(t, g.Unlock())
			})
		}
		wg.Wait()
		in.check(t)
		require.Equal(t, 10_000, in.total)
		require.Less(t, r.at(), 120*time.Second)
		require.Equal(t, 10_000, r.faults.Calls(faultstore.Acquire), "one request per lock: callers do not poll for a name that this process holds")
	})

	bubble(t, "only one caller per process asks for a name that another process holds", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(three()), "job")
		c := r.client(three())
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() {
				_, err := via(t, c).Lock(t.Context(), "job", WithWait(time.Minute))
				assert.ErrorIs(t, err, ErrHeld)
			})
		}
		wg.Wait()
		require.Less(t, r.faults.Calls(faultstore.Acquire), 60*9, "8 requests a second for one minute, not multiplied by the callers")
		require.NoError(t, g.Unlock())
	})

	bubble(t, "waiting does not use a busy loop", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(Config{TTL: time.Minute}), "job")
		var wg sync.WaitGroup
		for range 100 {
			c := r.client(three()) // each is a process
			wg.Go(func() { _, _ = via(t, c).Lock(t.Context(), "job", WithWait(10*time.Second)) })
		}
		wg.Wait() // with a busy loop, fake time would not advance
		require.Less(t, r.faults.Calls(faultstore.Acquire), 100*25, "first the back-off, then one request every 0.5 to 1 s")
		require.NoError(t, g.Unlock())
	})

	bubble(t, "the waiters of one process are served in order", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		var mu sync.Mutex
		var order []int
		var wg sync.WaitGroup
		for n := range 100 {
			wg.Go(func() {
				g, err := via(t, c).Lock(context.Background(), "job")
				if assert.NoError(t, err) {
					mu.Lock()
					order = append(order, n)
					mu.Unlock()
					assert.NoError(t, g.Unlock())
				}
			})
			synctest.Wait()
		}
		require.NoError(t, g.Unlock())
		wg.Wait()
		require.True(t, slices.IsSorted(order), "%v", order)
	})
}

func TestWaitersThatLeave(t *testing.T) {
	bubble(t, "a waiter in the middle leaves", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		ctx, cancel := context.WithCancel(t.Context())
		left := make(chan error, 1)
		go func() {
			_, err := via(t, c).Lock(ctx, "job")
			left <- err
		}()
		synctest.Wait()
		got := make(chan *Guard, 1)
		go func() { got <- assertLock(t, c, "job") }()
		synctest.Wait()
		cancel()
		require.ErrorIs(t, <-left, context.Canceled)
		at := r.at()
		require.NoError(t, g.Unlock())
		h := <-got
		require.Equal(t, at, r.at())
		require.NoError(t, h.Unlock())
	})

	bubble(t, "the client is closed while others wait", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(three()), "job")
		defer g.Unlock()
		c := r.client(three())
		results := make(chan error, 6)
		for range 5 {
			go func() {
				_, err := via(t, c).Lock(context.Background(), "job")
				results <- err
			}()
		}
		go func() {
			_, err := via(t, c).Lock(context.Background(), "silent")
			results <- err
		}()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "silent", HangBefore: true})
		time.Sleep(700 * time.Millisecond)
		at := r.at()
		require.NoError(t, c.Close(t.Context()))
		for range 6 {
			require.ErrorIs(t, <-results, ErrClosed)
		}
		require.LessOrEqual(t, r.at()-at, 200*time.Millisecond)
		_, err := via(t, c).Lock(t.Context(), "job")
		require.ErrorIs(t, err, ErrClosed)
		_, err = via(t, c).TryLock(t.Context(), "new")
		require.ErrorIs(t, err, ErrClosed)
	})
}

func TestWaitingBetweenProcesses(t *testing.T) {
	bubble(t, "the next caller does not wait for the lease", func(t *testing.T) {
		r := newRig(t)
		long := Config{TTL: 120 * time.Second}
		a, b := r.client(long), r.healthy(long)
		g := mustLock(t, a, "job")
		got := make(chan *Guard, 1)
		go func() { got <- assertLock(t, b, "job") }()
		time.Sleep(time.Minute)
		at := r.at()
		require.NoError(t, g.Unlock())
		h := <-got
		require.LessOrEqual(t, r.at()-at, time.Second, "another process gets the lock within a poll interval")
		go func() { got <- assertLock(t, b, "job") }()
		time.Sleep(time.Minute)
		at = r.at()
		require.NoError(t, h.Unlock())
		h = <-got
		require.Equal(t, at, r.at(), "another caller of the process gets the lock at once")
		require.NoError(t, h.Unlock())
	})

	bubble(t, "many processes do not ask more often than few", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(Config{TTL: time.Minute}), "job")
		var wg sync.WaitGroup
		for range 50 {
			c := r.client(three())
			wg.Go(func() { _, _ = via(t, c).Lock(t.Context(), "job", WithWait(20*time.Second)) })
		}
		time.Sleep(10 * time.Second)
		before := r.faults.Calls(faultstore.Acquire)
		time.Sleep(5 * time.Second)
		require.LessOrEqual(t, r.faults.Calls(faultstore.Acquire)-before, 5*16, "8 requests a second from the process that is next, and 7 from all others")
		wg.Wait()
		require.NoError(t, g.Unlock())
	})
}

func TestWaitingProcessesTakeTurns(t *testing.T) {
	bubble(t, "on a store without next-waiter rows, clients that started together do not poll together", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.healthy(Config{TTL: time.Minute}), "job")
		var mu sync.Mutex
		var polls []time.Duration
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Before: func() {
			mu.Lock()
			defer mu.Unlock()
			polls = append(polls, r.at())
		}})
		var wg sync.WaitGroup
		for range 50 {
			c := r.on(struct{ store.Store }{r.faults}, three())
			wg.Go(func() { _, _ = via(t, c).Lock(t.Context(), "job", WithWait(20*time.Second)) })
		}
		wg.Wait()
		most, slot := 0, map[time.Duration]int{}
		perPeriod := 0
		for _, at := range polls {
			if at > 15*time.Second && at < 16*time.Second {
				perPeriod++
				slot[at/(50*time.Millisecond)]++
				most = max(most, slot[at/(50*time.Millisecond)])
			}
		}
		require.Greater(t, perPeriod, 40)
		require.Less(t, most*100, perPeriod*35, "%d of %d in one window of 50 ms", most, perPeriod)
		require.NoError(t, g.Unlock())
	})

	for name, tc := range map[string]struct {
		hide func(store.Store) store.Store
		most time.Duration
	}{
		"with next-waiter rows":    {func(st store.Store) store.Store { return st }, 5 * time.Second},
		"without next-waiter rows": {func(st store.Store) store.Store { return struct{ store.Store }{st} }, 15 * time.Second},
	} {
		bubble(t, "five callers of one process do not lock out another process, "+name, func(t *testing.T) {
			r := newRig(t)
			local, other := r.on(tc.hide(r.faults), three()), r.on(tc.hide(r.mem), three())
			stop := make(chan struct{})
			var wg sync.WaitGroup
			for range 5 {
				wg.Go(func() {
					for {
						select {
						case <-stop:
							return
						default:
						}
						g := mustLock(t, local, "job")
						time.Sleep(10 * time.Millisecond)
						assert.NoError(t, g.Unlock())
					}
				})
			}
			time.Sleep(100 * time.Millisecond)
			began := r.at()
			for range 10 {
				g := mustLock(t, other, "job")
				require.NoError(t, g.Unlock())
			}
			require.Less(t, r.at()-began, tc.most)
			close(stop)
			wg.Wait()
		})
	}
}

func TestWaitOver(t *testing.T) {
	bubble(t, "the end of WithWait is not reported as the end of a context", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		_, err := via(t, c).Lock(t.Context(), "job", WithWait(300*time.Millisecond))
		require.ErrorIs(t, err, ErrUnavailable)
		assert.NotErrorIs(t, err, context.Canceled)
		assert.NotErrorIs(t, err, context.DeadlineExceeded)
	})

	bubble(t, "the end of WithParent's context ends the wait", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.client(three())
		g := mustLock(t, a, "job")
		parent, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, err := via(t, b).Lock(t.Context(), "job", WithParent(parent))
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, ErrHeld)
		assert.Equal(t, time.Second, r.at())
		require.NoError(t, g.Unlock())
	})
}
