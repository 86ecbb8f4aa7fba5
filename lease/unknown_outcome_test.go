package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
)

func TestUnclearAcquire(t *testing.T) {
	lostAnswer := faultstore.Fault{Ops: faultstore.Acquire, Lose: errUnclear, Times: 1}

	bubble(t, "a retry recognises its own row", func(r *rig) {
		r.faults.Add(lostAnswer)
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
		assert.Zero(r, l.Remaining())
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost, "TryRenew needs a successful TryAcquire")
		r.requireRowOf(l)
		owner := l.Owner()
		require.NoError(r, l.TryAcquire(r.Context()))
		assert.Equal(r, owner, l.Owner())
		r.requireCalls(2, 0, 0)
	})
	bubble(t, "a release cleans up", func(r *rig) {
		r.faults.Add(lostAnswer)
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireNoRow()
		owner := l.Owner()
		require.NoError(r, l.TryAcquire(r.Context()))
		assert.NotEqual(r, owner, l.Owner(), "a released id is not used again")
	})
	bubble(t, "a release finds nothing to clean up", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: errUnclear, Times: 1})
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(1, 0, 1)
	})
	bubble(t, "a request that was not sent leaves nothing to clean up", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: errNotSent, Times: 1})
		l := r.lease()
		owner := l.Owner()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnavailable)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(1, 0, 0)
		require.NoError(r, l.TryAcquire(r.Context()))
		assert.Equal(r, owner, l.Owner())
	})
	bubble(t, "an unclear acquire needs a release, even if a later attempt was refused", func(r *rig) {
		b := r.other()
		require.NoError(r, b.TryAcquire(r.Context()))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: errUnclear, Times: 1}) // still in flight
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrHeld)
		stale := l.tracker.Claim()
		require.NoError(r, b.TryRelease(r.Context()))
		_, err := r.mem.Acquire(r.Context(), stale) // now the request arrives
		require.NoError(r, err)
		require.NoError(r, l.TryAcquire(r.Context()))
		r.requireCalls(3, 0, 1)
		assert.NotEqual(r, stale.Owner, l.Owner())
	})
	bubble(t, "a misconfigured store may have applied the acquire", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Lose: &store.MisconfiguredError{Remedy: "grant SELECT"}, Times: 1})
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrMisconfigured)
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireNoRow()
	})
}

// abandon returns a lease whose first Acquire has timed out, and is still hanging.
func abandon(r *rig) *Lease {
	r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true, Times: 1})
	l := r.lease()
	require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
	require.Equal(r, limit, time.Since(r.start))
	return l
}

func TestAbandonedAcquire(t *testing.T) {
	bubble(t, "granted after the release: the row is deleted at once", func(r *rig) {
		l := abandon(r)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.faults.Free()
		synctest.Wait()
		r.requireNoRow()
		r.requireCalls(1, 0, 2)
		assert.Zero(r, l.Remaining())
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost)
	})
	bubble(t, "the same if the caller has left", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true, Times: 1})
		l := r.lease()
		ctx, cancel := context.WithTimeout(r.Context(), 60*time.Millisecond)
		defer cancel()
		require.ErrorIs(r, l.TryAcquire(ctx), context.DeadlineExceeded)
		require.ErrorIs(r, l.TryRelease(ctx), store.ErrLost)
		r.faults.Free()
		synctest.Wait()
		r.requireNoRow()
		r.requireCalls(1, 0, 2)
	})
	bubble(t, "an abandoned acquire needs a release, even if a later attempt was refused", func(r *rig) {
		l, b := abandon(r), r.other()
		require.NoError(r, b.TryAcquire(r.Context()))
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrHeld)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(2, 0, 1)
		r.requireRowOf(b)
	})
	bubble(t, "granted after a later attempt was refused: the row is deleted at once", func(r *rig) {
		l, b := abandon(r), r.other()
		require.NoError(r, b.TryAcquire(r.Context()))
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrHeld)
		require.NoError(r, b.TryRelease(r.Context()))
		r.faults.Free()
		synctest.Wait()
		r.requireNoRow()
		require.NoError(r, b.TryAcquire(r.Context()))
	})
	bubble(t, "granted after a later attempt has lost the lease again: the row is deleted at once", func(r *rig) {
		l := abandon(r)
		require.NoError(r, l.TryAcquire(r.Context()))
		_, err := r.mem.Release(r.Context(), []store.Claim{l.tracker.Claim()}) // by hand
		require.NoError(r, err)
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost)
		r.faults.Free()
		synctest.Wait()
		r.requireNoRow()
	})
}

func TestLateGrantKeepsARowThatIsInUse(t *testing.T) {
	bubble(t, "granted before a retry: the retry recognises the row", func(r *rig) {
		l := abandon(r)
		r.faults.Free()
		synctest.Wait()
		r.requireRowOf(l)
		assert.Zero(r, l.Remaining(), "a late response does not acquire the lease")
		require.NoError(r, l.TryAcquire(r.Context()))
		r.requireRowOf(l)
		r.requireCalls(2, 0, 0)
	})
	bubble(t, "granted while the lease is held: the row stays", func(r *rig) {
		l := abandon(r)
		require.NoError(r, l.TryAcquire(r.Context()))
		r.faults.Free()
		synctest.Wait()
		r.requireRowOf(l)
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireNoRow()
		r.requireCalls(2, 0, 1)
	})
	bubble(t, "granted after the end of trust: the row stays, because the work may be running", func(r *rig) {
		l := abandon(r)
		require.NoError(r, l.TryAcquire(r.Context()))
		r.sleepUntil(limit + trust)
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost)
		r.faults.Free()
		synctest.Wait()
		r.requireRowOf(l)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireNoRow()
	})
}

func TestCleanupAfterAnAbandonedAcquire(t *testing.T) {
	bubble(t, "refused late: no release is needed", func(r *rig) {
		l, b := abandon(r), r.other()
		require.NoError(r, b.TryAcquire(r.Context()))
		r.faults.Free()
		synctest.Wait()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrHeld)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(2, 0, 0)
	})
	bubble(t, "the caller has left, and the clean-up still runs", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangAfter: true, Times: 1})
		l := r.lease()
		ctx, cancel := context.WithTimeout(r.Context(), 60*time.Millisecond)
		defer cancel()
		require.ErrorIs(r, l.TryAcquire(ctx), context.DeadlineExceeded)
		require.NoError(r, l.TryRelease(ctx))
		require.NoError(r, r.other().TryAcquire(r.Context()))
		assert.Equal(r, 85*time.Millisecond, time.Since(r.start))
	})
}

func TestUnclearRelease(t *testing.T) {
	lostAnswer := faultstore.Fault{Ops: faultstore.Release, Lose: errUnclear, Times: 1}
	notApplied := faultstore.Fault{Ops: faultstore.Release, Fail: errUnclear, Times: 1}

	bubble(t, "the second attempt finds no row: success", func(r *rig) {
		r.faults.Add(lostAnswer)
		l := r.held()
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		assert.Zero(r, l.Remaining())
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost, "a released id is not renewed")
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireCalls(1, 0, 2)
	})
	bubble(t, "a late renewal between the attempts finds no row: success", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true, Times: 1})
		r.faults.Add(lostAnswer)
		l := r.held()
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		r.faults.Free()
		synctest.Wait()
		require.NoError(r, l.TryRelease(r.Context()))
	})
	bubble(t, "the second attempt finds the next holder: success", func(r *rig) {
		r.faults.Add(lostAnswer)
		l, b := r.held(), r.other()
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		require.NoError(r, b.TryAcquire(r.Context()))
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireRowOf(b)
	})
	bubble(t, "the second attempt deletes an expired row: lost", func(r *rig) {
		r.faults.Add(notApplied)
		l := r.held()
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		time.Sleep(ttl)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
	})
	bubble(t, "the first attempt was sent after the end of trust: lost", func(r *rig) {
		r.faults.Add(lostAnswer)
		l := r.held()
		r.sleepUntil(trust)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(1, 0, 2)
	})
	bubble(t, "a lease that was never held: lost", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Lose: errUnclear, Times: 1})
		r.faults.Add(lostAnswer)
		l := r.lease()
		require.ErrorIs(r, l.TryAcquire(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
		r.requireCalls(1, 0, 2)
	})
	bubble(t, "the lease was broken, and the first attempt's response is lost: lost", func(r *rig) {
		r.faults.Add(lostAnswer)
		l := r.held()
		_, err := r.mem.Break(r.Context(), "job", l.Owner())
		require.NoError(r, err)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrLost)
	})
	bubble(t, "the next acquire deletes the row first", func(r *rig) {
		r.faults.Add(notApplied)
		l := r.held()
		require.ErrorIs(r, l.TryRelease(r.Context()), store.ErrUnclear)
		require.NoError(r, l.TryAcquire(r.Context()), "the lease's own old row must not refuse it")
		r.requireCalls(2, 0, 2)
		r.requireRowOf(l)
	})
}
