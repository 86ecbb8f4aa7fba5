package scenario_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// odd is a store with bugs. Functions that are nil have no bug.
type odd struct {
	store.Store
	acquire  func(store.Claim, store.Lease, error) (store.Lease, error) // changes the response
	release  func([]store.Claim) []store.Result                         // instead of the real one
	acquires atomic.Int64
}

func (o *odd) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	o.acquires.Add(1)
	lease, err := o.Store.Acquire(ctx, c)
	if o.acquire != nil {
		return o.acquire(c, lease, err)
	}
	return lease, err
}

func (o *odd) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if o.release != nil {
		return o.release(claims), nil
	}
	return o.Store.Release(ctx, claims)
}

// deafening is a store whose Listen has a bug.
type deafening struct{ store.Store }

func (deafening) Queues() bool { return true }

func (deafening) Listen(context.Context, func(string)) error { panic("the store has a bug") }

// TestBuggyStores checks bugs in third-party stores. They affect only the name for which they occur.
func TestBuggyStores(t *testing.T) {
	const most = 60 * 4 // requests in a minute
	bubble(t, "a refusal without the time left", func(t *testing.T) {
		r := newRig(t)
		st := &odd{Store: r.mem, acquire: func(_ store.Claim, l store.Lease, err error) (store.Lease, error) {
			if err != nil {
				err = &store.HeldError{Lease: store.Lease{Name: "job", Owner: "other/1"}}
			}
			return l, err
		}}
		defer func(g *Guard) { require.NoError(t, g.Unlock()) }(mustLock(t, r.healthy(Config{}), "job"))
		_, err := r.on(st, Config{}).Lock(t.Context(), "job", WithWait(time.Minute))
		require.ErrorIs(t, err, ErrHeld)
		require.LessOrEqual(t, st.acquires.Load(), int64(most))
	})
	bubble(t, "a release that deletes nothing", func(t *testing.T) {
		r := newRig(t)
		st := &odd{Store: r.mem, release: func(claims []store.Claim) []store.Result { return make([]store.Result, len(claims)) }}
		c := r.on(st, Config{TTL: time.Minute})
		require.NoError(t, mustLock(t, c, "job").Unlock())
		g := mustLock(t, c, "job") // after the row has expired
		require.InDelta(t, time.Minute, r.at(), float64(time.Second))
		require.LessOrEqual(t, st.acquires.Load(), int64(most))
		require.NoError(t, g.Unlock())

		// The same for the row of an abandoned Lock.
		st.acquires.Store(0)
		st.acquire = func(_ store.Claim, l store.Lease, _ error) (store.Lease, error) { return l, unclearError(errDown) }
		_, err := c.TryLock(t.Context(), "other")
		require.ErrorIs(t, err, ErrUnavailable)
		st.acquire = nil
		_, err = c.Lock(t.Context(), "other", WithWait(50*time.Second))
		require.ErrorIs(t, err, ErrHeld)
		require.LessOrEqual(t, st.acquires.Load(), int64(most))
	})
	bubble(t, "a Listen that panics", func(t *testing.T) {
		r := newRig(t)
		defer func(g *Guard) { require.NoError(t, g.Unlock()) }(mustLock(t, r.healthy(Config{}), "job"))
		_, err := r.on(deafening{r.mem}, Config{}).Lock(t.Context(), "job", WithWait(time.Minute))
		require.ErrorIs(t, err, ErrHeld)
	})
	for name, respond := range map[string]func(store.Claim, store.Lease, error) (store.Lease, error){
		"another owner's row as a grant": func(_ store.Claim, _ store.Lease, err error) (store.Lease, error) {
			return store.Lease{Name: "job", Owner: "other/1", Token: 1}, nil
		},
		"a nil pointer as an error": func(store.Claim, store.Lease, error) (store.Lease, error) {
			return store.Lease{}, (*store.HeldError)(nil)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			st := &odd{Store: r.mem, acquire: respond}
			_, err := r.on(st, Config{NoBreaker: true}).Lock(t.Context(), "job", WithWait(time.Minute))
			require.ErrorIs(t, err, ErrUnavailable)
			require.ErrorContains(t, err, "the store has a bug")
			require.LessOrEqual(t, st.acquires.Load(), int64(most))
		})
	}
}
