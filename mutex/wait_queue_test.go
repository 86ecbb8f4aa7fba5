package mutex

import (
	"bytes"
	"context"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
)

// TestCallersWhoArriveWhileAGuardIsCreated stops the client after the store has granted a name, and before the guard
// exists. The name counts as held during that time.
func TestCallersWhoArriveWhileAGuardIsCreated(t *testing.T) {
	for kind, lock := range nameAndSet {
		for _, previous := range []string{"nobody", "this client", "another client"} {
			bubble(t, kind+", after "+previous, func(t *testing.T) {
				r := newRig(t)
				var stops atomic.Bool
				stopped := make(chan struct{})
				resume := make(chan struct{})
				c, err := newClient(r.mem, Config{}, func() clock.Instant {
					if bytes.Contains(debug.Stack(), []byte("newGuard")) && stops.Swap(false) {
						close(stopped)
						<-resume
					}
					return clock.Read()
				})
				require.NoError(t, err)
				defer c.Close(t.Context())

				var before *Guard
				switch previous {
				case "this client":
					before, err = lock(t.Context(), c)
				case "another client":
					before, err = lock(t.Context(), r.healthy(Config{}))
				}
				require.NoError(t, err)

				stops.Store(true)
				var callers sync.WaitGroup
				defer callers.Wait()
				defer close(resume)
				callers.Go(func() {
					g, err := lock(t.Context(), c)
					assert.NoError(t, err)
					assert.NoError(t, g.Unlock())
				})
				synctest.Wait()
				callers.Go(func() { assert.NoError(t, before.Unlock()) })
				<-stopped

				row, _ := r.row("job")
				refusedAfter := func(ctx context.Context, wait time.Duration, opts ...Option) {
					began := time.Now()
					_, err := lock(ctx, c, opts...)
					assert.Equal(t, wait, time.Since(began))

					var held *HeldError
					require.ErrorAs(t, err, &held)
					assert.Equal(t, row.Owner, held.Lease.Owner)
					assert.Zero(t, held.Lease.Token)
				}
				refusedAfter(t.Context(), 0, WithWait(0))
				refusedAfter(t.Context(), time.Second, WithWait(time.Second))
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				refusedAfter(ctx, time.Second)
			})
		}
	}
}

func TestEarlierGrantDoesNotHideAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job")
		time.AfterFunc(time.Second, func() {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: downError(errDown)})
			assert.NoError(t, g.Unlock())
		})

		_, err := c.Lock(t.Context(), "job", WithWait(5*time.Second))
		require.ErrorIs(t, err, errDown)
	})
}
