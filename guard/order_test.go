package guard

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// TestContextEndsFirst blocks a goroutine between its decision to end the guard and the end of the context.
func TestContextEndsFirst(t *testing.T) {
	stalled := func(t *testing.T) (r *rig, resume func()) {
		t.Helper()
		r = newRig(t, t.Context())
		end, gate := r.end, make(chan struct{})
		resume = sync.OnceFunc(func() { close(gate) })
		t.Cleanup(resume)
		var second atomic.Bool
		r.end = func(cause error) {
			if !second.Swap(true) {
				<-gate
			}
			end(cause)
		}
		go r.lose(Taken)
		synctest.Wait()
		blocked := second.Swap(true) // no later call may block, or a failed test would hang
		require.True(t, blocked, "the loss is about to end the context")
		require.NoError(t, r.g.Context().Err(), "the context has not ended yet")
		require.True(t, r.notifying.TryLock(), "the cancellation does not wait for OnChange")
		r.notifying.Unlock()
		return r, resume
	}

	bubble(t, "nothing is released before the context has ended", func(t *testing.T) {
		r, resume := stalled(t)
		defer resume()
		require.ErrorIs(t, r.g.Unlock(), store.ErrLost)
		require.Error(t, r.g.Context().Err())
		require.Contains(t, r.seen(), "release")
		require.ErrorIs(t, r.causeAtRelease, store.ErrLost)
	})

	bubble(t, "the loss is reported before the release", func(t *testing.T) {
		r, resume := stalled(t)
		require.ErrorIs(t, r.g.Unlock(), store.ErrLost)
		resume()
		require.Equal(t, []string{"lost", "release"}, r.seen())
	})

	bubble(t, "OnChange sees no loss under a live context", func(t *testing.T) {
		r, resume := stalled(t)
		defer resume()
		var seen error
		r.OnChange(func(_, _ State) { seen = r.g.Context().Err() })
		require.Error(t, seen)
	})

	bubble(t, "Err ends the context if trust is over", func(t *testing.T) {
		r, resume := stalled(t)
		defer resume()
		require.ErrorIs(t, r.g.Err(), store.ErrLost)
		require.Error(t, r.g.Context().Err())
	})

	bubble(t, "exactly one loss", func(t *testing.T) {
		for range 200 {
			r := newRig(t, t.Context())
			var wg sync.WaitGroup
			for _, f := range []func(){
				r.check, r.check, func() { _ = r.g.Err() }, func() { _ = r.g.Err() }, func() { r.lose(Taken) },
				func() { r.lose(Gone) }, func() { r.renew(clock.Instant{}) }, r.Abandon,
			} {
				wg.Go(func() {
					time.Sleep(trust) // at the same time as the guard's timer
					f()
				})
			}
			wg.Wait()
			require.Equal(t, []string{"lost"}, r.seen())
			require.Same(t, r.State().Loss, r.g.Err())
			require.Same(t, r.State().Loss, context.Cause(r.g.Context()))
		}
	})
}
