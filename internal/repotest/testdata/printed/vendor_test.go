package printed

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// vendor is a service that finishes a call even if its caller has left.
type vendor struct {
	takes time.Duration

	mu   sync.Mutex
	ends []time.Time
	peak int // the most calls that have run at once
}

func (v *vendor) call(ctx context.Context) error {
	v.begin()
	select {
	case <-time.After(v.takes):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (v *vendor) begin() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ends = append(v.ends, time.Now().Add(v.takes))

	running := 0
	for _, end := range v.ends {
		if end.After(time.Now()) {
			running++
		}
	}
	v.peak = max(v.peak, running)
}

func TestVendorKeepsItsLimitWhenCallersHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := mutextest.New(t, mutex.Config{}).Client
		for range 2 {
			v := &vendor{takes: 50 * time.Second} // longer than the default Drain
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() {
					ctx, hangUp := context.WithCancel(t.Context())
					time.AfterFunc(300*time.Millisecond, hangUp)
					_ = limited(ctx, locks, v.call)
				})
				time.Sleep(time.Second)
			}
			callers.Wait()

			assert.Equal(t, 5, v.peak)
			assert.Len(t, v.ends, 10, "each slot is used twice, and a caller that has left starts no call")
		}
	})
}

func TestVendorThatHangsKeepsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := mutextest.New(t, mutex.Config{}).Client
		v := &vendor{takes: time.Hour}

		assert.Error(t, limited(t.Context(), locks, v.call))

		_, held, err := locks.Holder(t.Context(), "vendor")
		assert.NoError(t, err)
		assert.False(t, held)
	})
}

// instance is a process whose requests call the vendor.
type instance struct {
	locks    *mutex.Client
	requests sync.WaitGroup
	served   atomic.Int64
	stopped  bool
}

// serve begins n requests, and returns when each has a slot or waits for one.
func (i *instance) serve(ctx context.Context, v *vendor, n int) {
	for range n {
		i.requests.Go(func() {
			if limited(ctx, i.locks, v.call) == nil {
				i.served.Add(1)
			}
		})
	}
	time.Sleep(time.Second)
}

// Shutdown is like that of an http.Server: it waits for the requests, but does not cancel them.
func (i *instance) Shutdown(ctx context.Context) error {
	i.stopped = true
	done := make(chan struct{})
	go func() {
		i.requests.Wait()
		close(done)
	}()

	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestVendorKeepsItsLimitDuringADeploy(t *testing.T) {
	// With the shortest calls, waiting callers get slots after the shutdown has begun.
	for _, takes := range []time.Duration{6 * time.Second, 40 * time.Second, 59 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			v := &vendor{takes: takes}
			next := &instance{locks: mutextest.New(t, mutex.Config{}).Client}
			locks, err := mutex.New(next.locks.Store(), mutex.Config{})
			require.NoError(t, err)
			old := &instance{locks: locks}
			old.serve(t.Context(), v, 20)
			next.serve(t.Context(), v, 5)

			terminated, terminate := context.WithCancel(t.Context())
			terminate()
			err = runService(terminated, old.locks, old, absent, absent)
			assert.ErrorIs(t, err, context.DeadlineExceeded, "some callers were still waiting")
			assert.True(t, old.stopped)
			synctest.Wait()
			servedAtExit := old.served.Load()
			next.requests.Wait()
			old.requests.Wait()

			assert.Equal(t, 5, v.peak)
			assert.EqualValues(t, 5, next.served.Load())
			assert.Len(t, v.ends, int(servedAtExit)+5, "the old instance has finished each call that it began")
		})
	}
}

func TestVendorKeepsItsLimitIfAProcessStopsRenewing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &vendor{takes: 59 * time.Second}
		next := &instance{locks: mutextest.New(t, mutex.Config{}).Client}
		locks, err := mutex.New(next.locks.Store(), mutex.Config{})
		require.NoError(t, err)
		old := &instance{locks: locks}
		old.serve(t.Context(), v, 5)
		next.serve(t.Context(), v, 5)

		noTime, cancel := context.WithCancel(t.Context())
		cancel()
		assert.Error(t, old.locks.Close(noTime)) // like a kill, this leaves the rows to expire
		next.requests.Wait()
		old.requests.Wait()

		assert.Equal(t, 5, v.peak)
	})
}
