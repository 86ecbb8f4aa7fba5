package replicas

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// distant is a replica that shows each lease after a round trip, except the one with the name "missing".
type distant struct {
	trip time.Duration

	mu                           sync.Mutex
	calls, flying, most, largest int
}

func (d *distant) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	count := func(n int) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.calls, d.flying = d.calls+max(n, 0), d.flying+n
		d.most, d.largest = max(d.most, d.flying), max(d.largest, len(leases))
	}
	count(+1)
	defer count(-1)
	shown := make([]time.Time, len(leases))
	select {
	case <-time.After(d.trip):
	case <-ctx.Done():
		return shown, &store.UnavailableError{Op: "confirm", Err: ctx.Err()}
	}
	for i, l := range leases {
		if l.Name != "missing" {
			shown[i] = l.Expires
		}
	}
	return shown, nil
}

func await(ctx context.Context, f *Follower, name string, limit time.Duration) error {
	lease := store.Lease{Name: name, Owner: "a/b", Expires: time.Now().Add(time.Minute)}
	return f.Await(ctx, Grant{Lease: lease, Sent: f.clk.Now(), Limit: limit, Check: limit}, func(error) {})
}

func TestChecksOfGrantsAreBatchedAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := &distant{trip: 60 * time.Millisecond}
		f := NewFollower(replica, clock.New(clock.Read))
		began := time.Now()
		require.NoError(t, await(t.Context(), f, "alone", time.Second))
		assert.Equal(t, replica.trip, time.Since(began), "a lone grant waits for nobody")

		const grants = 4 * store.MaxBatch
		var callers sync.WaitGroup
		for i := range grants {
			callers.Go(func() { assert.NoError(t, await(t.Context(), f, fmt.Sprint(i), time.Second)) })
		}
		assert.ErrorIs(t, await(t.Context(), f, "missing", time.Second), ErrNotConfirmed, "each grant gets its own result")
		callers.Wait()
		assert.Equal(t, maxGrantChecks, replica.most)
		assert.Equal(t, store.MaxBatch, replica.largest)
		assert.Less(t, replica.calls, 20)
	})
}

func TestCallersWhoLeaveDoNotEndTheCheckOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := &distant{trip: 100 * time.Millisecond}
		f := NewFollower(replica, clock.New(clock.Read))
		var callers sync.WaitGroup
		start := func(f func()) {
			callers.Go(f)
			synctest.Wait()
		}
		for range maxGrantChecks {
			start(func() { assert.NoError(t, await(t.Context(), f, "early", time.Second)) })
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Millisecond)
		defer cancel()
		start(func() {
			assert.ErrorIs(t, await(ctx, f, "leaves", time.Second), context.DeadlineExceeded)
			assert.Equal(t, 150*time.Millisecond, time.Since(began))
		})
		start(func() {
			assert.ErrorIs(t, await(t.Context(), f, "short lease", 60*time.Millisecond), ErrNotConfirmed)
			assert.LessOrEqual(t, time.Since(began), 60*time.Millisecond)
		})
		require.NoError(t, await(t.Context(), f, "stays", time.Second))
		assert.Equal(t, 2*replica.trip, time.Since(began))
		callers.Wait()
	})
}
