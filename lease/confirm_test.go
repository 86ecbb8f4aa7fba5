package lease

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/heartbeat"
	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
)

// lagging is a store whose replica shows each write after a delay.
type lagging struct {
	store.Store
	lag atomic.Int64
}

func (s *lagging) Confirm(_ context.Context, leases []store.Lease) ([]time.Time, error) {
	shown := make([]time.Time, len(leases))
	for i, l := range leases {
		if written := l.Expires.Add(-ttl); time.Since(written) >= time.Duration(s.lag.Load()) {
			shown[i] = l.Expires
		}
	}
	return shown, nil
}

func (r *rig) replicated(lag time.Duration) (*Lease, *lagging) {
	st := &lagging{Store: r.faults}
	st.lag.Store(int64(lag))
	return r.on(st, "me"), st
}

// heldUntilReplicationStops returns a lease whose grant is the last write that the replica shows.
func (r *rig) heldUntilReplicationStops() (*Lease, *lagging) {
	l, st := r.replicated(0)
	require.NoError(r, l.TryAcquire(r.Context()))
	st.lag.Store(int64(time.Hour))
	return l, st
}

func TestReplicas(t *testing.T) {
	bubble(t, "the trust window counts from the request, and not from its confirmation", func(r *rig) {
		l, _ := r.replicated(time.Second)
		for _, try := range []func(context.Context) error{l.TryAcquire, l.TryRenew, l.TryAcquire} {
			sent := time.Now()
			require.NoError(r, try(r.Context()))
			require.GreaterOrEqual(r, time.Since(sent), time.Second)
			require.Equal(r, trust-time.Since(sent), l.Remaining())
		}
	})
	bubble(t, "an unconfirmed grant that cannot be released has an unknown outcome", func(r *rig) {
		l, _ := r.replicated(time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: errNotSent})
		err := l.TryAcquire(r.Context())
		require.ErrorIs(r, err, store.ErrUnclear)
		require.ErrorIs(r, err, replicas.ErrNotConfirmed)
		require.Zero(r, l.Remaining())
		require.NoError(r, l.TryRelease(r.Context()))
		r.requireNoRow()
	})
	bubble(t, "an unconfirmed renewal neither extends the trust window nor outlasts it", func(r *rig) {
		l, _ := r.heldUntilReplicationStops()
		require.ErrorIs(r, l.TryRenew(r.Context()), replicas.ErrNotConfirmed)
		require.Error(r, l.TryRenew(r.Context()))
		r.sleepUntil(trust)
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrLost)
		r.requireRowOf(l)
	})
	bubble(t, "a deadline does not hide that a replica is behind", func(r *rig) {
		l, st := r.replicated(0)
		for _, try := range []func(context.Context) error{l.TryAcquire, l.TryRenew} {
			st.lag.Store(int64(time.Hour))
			ctx, cancel := context.WithTimeout(r.Context(), time.Second)
			err := try(ctx)
			cancel()
			require.ErrorIs(r, err, replicas.ErrNotConfirmed)
			require.ErrorIs(r, err, context.DeadlineExceeded)
			require.ErrorIs(r, err, store.ErrUnavailable)

			st.lag.Store(0)
			require.NoError(r, try(r.Context()))
		}
	})
	bubble(t, "a late response to a renewal does not count", func(r *rig) {
		l, _ := r.heldUntilReplicationStops()
		r.sleepUntil(time.Second)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Delay: limit + time.Millisecond})
		require.ErrorIs(r, l.TryRenew(r.Context()), store.ErrUnavailable)
		r.sleepUntil(trust)
		require.Zero(r, l.Remaining())
	})
	bubble(t, "the guard of KeepAlive ends with the last confirmed window", func(r *rig) {
		l, st := r.heldUntilReplicationStops()
		renewer := heartbeat.New(st)
		g, err := l.KeepAlive(r.Context(), renewer)
		require.NoError(r, err)
		r.sleepUntil(trust + time.Millisecond)
		require.ErrorIs(r, g.Unlock(), store.ErrLost)
		require.NoError(r, renewer.Close(r.Context()))
	})
}
