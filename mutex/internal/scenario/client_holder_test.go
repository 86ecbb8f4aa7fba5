package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// silentReads is a store whose Get ignores its context.
type silentReads struct {
	*memory.Store
	until chan struct{}
}

func (s silentReads) Get(context.Context, string) (store.Lease, error) {
	<-s.until
	return store.Lease{}, store.ErrNotFound
}

func TestHolder(t *testing.T) {
	bubble(t, "follows the life of a name", func(t *testing.T) {
		r, ctx := newRig(t), t.Context()
		worker, viewer := r.healthy(Config{}), r.healthy(Config{})
		holder := func() string {
			lease, held, err := viewer.Holder(ctx, "job")
			require.NoError(t, err)
			assert.Equal(t, held, lease != store.Lease{})
			assert.Zero(t, lease.Token)
			return lease.Owner + lease.Metadata
		}
		assert.Empty(t, holder(), "free")

		g, err := worker.Lock(ctx, "job", WithMinHold(time.Minute), WithMetadata(" for May"))
		require.NoError(t, err)
		assert.Equal(t, g.Owner()+" for May", holder())
		require.NoError(t, g.Unlock())
		assert.Empty(t, holder(), "closed")

		require.NoError(t, worker.Pause(ctx, "job", time.Hour, ""))
		assert.Empty(t, holder(), "paused")

		time.Sleep(2 * time.Hour)
		_, err = r.mem.Acquire(ctx, store.Claim{Name: "job", Owner: "crashed/1", TTL: time.Second})
		require.NoError(t, err)
		assert.Equal(t, "crashed/1", holder())
		time.Sleep(time.Second)
		assert.Empty(t, holder(), "expired")
	})
	bubble(t, "a job that has crashed counts for its TTL, not for its minimum hold", func(t *testing.T) {
		r := newRig(t)
		worker, viewer := r.client(three()), r.healthy(three())
		mustLock(t, worker, "job", WithMinHold(time.Hour))
		held := func() bool {
			_, held, err := viewer.Holder(t.Context(), "job")
			require.NoError(t, err)
			return held
		}
		time.Sleep(time.Minute)
		r.outage(downError(assert.AnError))
		assert.True(t, held())
		time.Sleep(3 * time.Second)
		assert.False(t, held())
	})
	bubble(t, "does not call a name free that it cannot read", func(t *testing.T) {
		r, silent := newRig(t), make(chan struct{})
		defer close(silent)
		closed := r.healthy(Config{})
		require.NoError(t, closed.Close(t.Context()))
		for want, c := range map[error]*Client{
			ErrUnavailable:   r.on(silentReads{r.mem, silent}, Config{}),
			ErrMisconfigured: r.on(struct{ store.Store }{r.mem}, Config{}),
			ErrClosed:        closed,
		} {
			_, _, err := c.Holder(t.Context(), "job")
			assert.ErrorIs(t, err, want)
		}
		_, _, err := r.healthy(Config{}).Holder(t.Context(), "")
		assert.ErrorIs(t, err, ErrInvalidName)
	})
}
