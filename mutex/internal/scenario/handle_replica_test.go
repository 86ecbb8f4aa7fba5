package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// faultyPair is a pair whose writes pass through the faults of its rig.
type faultyPair struct {
	store.Store
	store.Inspector
	store.Confirmer
}

func (faultyPair) Passes(store.Store) bool { return true }

// detachOnPair returns a client of a primary and its replica, and a handle that both of them show.
func detachOnPair(t *testing.T) (*pairRig, *Client, Handle) {
	r := newPairRig(t)
	c := r.on(faultyPair{r.faults, r.mem, r.pair}, Config{})
	h := mustDetach(t, c, time.Hour)
	time.Sleep(time.Second)
	return r, c, h
}

func TestEndOfAHandleThatAReplicaDoesNotShow(t *testing.T) {
	for _, op := range []string{"Extend", "Adopt", "Borrow"} {
		bubble(t, op+" reports no loss that a failover could undo", func(t *testing.T) {
			r, c, h := detachOnPair(t)
			r.set(r.freeze)
			require.NoError(t, c.Release(t.Context(), h))

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.ErrorIs(t, handleCalls(c)[op](ctx, h), ErrNotConfirmed)

			r.set(r.follow)
			require.ErrorIs(t, handleCalls(c)[op](t.Context(), h), ErrLost)
		})
	}

	bubble(t, "Release does not wait, but spares a live borrower", func(t *testing.T) {
		r, c, h := detachOnPair(t)
		g := mustBorrow(t, c, h)
		r.set(r.freeze)
		began := time.Now()

		require.ErrorIs(t, c.Release(t.Context(), h), ErrHeld)
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Release(t.Context(), h))
		require.ErrorIs(t, c.Release(t.Context(), h), ErrLost)
		require.Zero(t, time.Since(began))
		require.Empty(t, r.liveRows())
	})
}

// The deadlines fall into the wait for the replica, into the backoff, and into the requests of the next attempt.
func TestDeadlineDoesNotHideAReplicaThatIsBehind(t *testing.T) {
	const latency = 400 * time.Millisecond

	for _, op := range []string{"Extend", "Adopt", "Borrow", "Lock", "slot", "LockAll"} {
		for timeout := time.Second; timeout < 20*time.Second; timeout += latency - time.Millisecond {
			bubble(t, op+" within "+timeout.String(), func(t *testing.T) {
				r, c, h := detachOnPair(t)
				r.set(r.freeze)
				r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: latency})
				defer time.Sleep(time.Minute) // for the cleanups

				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()

				var err error
				switch op {
				case "Lock":
					_, err = c.Lock(ctx, "b")
				case "slot":
					_, err = c.Counted("b", 2).Lock(ctx)
				case "LockAll":
					_, err = c.LockAll(ctx, []string{"b", "c"})
				default:
					err = handleCalls(c)[op](ctx, h)
				}

				require.ErrorIs(t, err, ErrNotConfirmed)
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, ErrUnavailable)
			})
		}
	}
}
