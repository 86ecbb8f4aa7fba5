package scenario_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// mustDetach locks the name "a", and detaches it for d.
func mustDetach(t *testing.T, c *Client, d time.Duration, opts ...Option) Handle {
	t.Helper()
	h, err := c.Detach(mustLock(t, c, "a", opts...), d)
	require.NoError(t, err)
	return h
}

// timeLeftOn returns how long the row of a name still lives. It is zero if there is no row.
func (r *rig) timeLeftOn(name string) time.Duration {
	row, _ := r.row(name)
	return row.Left
}

func TestDetach(t *testing.T) {
	for _, d := range []time.Duration{200 * time.Millisecond, 2 * time.Second, time.Hour, 30 * 24 * time.Hour} {
		bubble(t, "the lock lasts for exactly "+d.String()+" without its client", func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			g := mustLock(t, c, "a", WithMetadata("by alice"))
			h, err := c.Detach(g, d)
			require.NoError(t, err)
			require.ErrorIs(t, context.Cause(g.Context()), ErrUnlocked)
			require.NoError(t, g.Unlock())
			require.NoError(t, c.Close(t.Context()))

			name, err := h.Name()
			require.NoError(t, err)
			assert.Equal(t, "a", name)
			other := r.healthy(three())
			r.sleepUntil(d - time.Millisecond)
			_, err = other.TryLock(t.Context(), "a")
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorContains(t, err, "by alice")
			assert.Equal(t, time.Millisecond, r.timeLeftOn("a"))
			assert.Zero(t, r.faults.Calls(faultstore.Renew|faultstore.Release))
		})
	}
	bubble(t, "the context is canceled before the statement is sent", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Before: func() { assert.Error(t, g.Context().Err()) }})
		_, err := c.Detach(g, time.Hour)
		require.NoError(t, err)
		assert.Equal(t, 1, r.faults.Hits())
	})
	bubble(t, "inside Do, which then releases nothing", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.NoError(t, c.Do(t.Context(), "a", func(ctx context.Context) error {
			g, _ := FromContext(ctx, "a")
			_, err := c.Detach(g, time.Hour)
			return err
		}))
		assert.Equal(t, time.Hour, r.timeLeftOn("a"))
	})
	bubble(t, "a slot of a semaphore stays taken", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		slots := c.Counted("a", 1)
		g, err := slots.Lock(t.Context())
		require.NoError(t, err)
		h, err := c.Detach(g, time.Hour)
		require.NoError(t, err)
		_, err = slots.Lock(t.Context(), WithWait(time.Minute))
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, c.Release(t.Context(), h))
		require.NoError(t, slots.Do(t.Context(), func(context.Context) error { return nil }, WithWait(time.Second)))
	})
	bubble(t, "a read lock keeps writers out", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		rw, nothing := c.RWLock("a", 2), func(context.Context) error { return nil }
		var h Handle
		require.NoError(t, rw.Read(t.Context(), func(ctx context.Context) (err error) {
			h, err = c.Detach(innermostGuard(ctx), time.Hour)
			return err
		}))
		require.ErrorIs(t, rw.Write(t.Context(), nothing, WithWait(time.Minute)), ErrHeld)
		require.NoError(t, c.Release(t.Context(), h))
		require.NoError(t, rw.Write(t.Context(), nothing, WithWait(time.Minute)))
	})
}

func innermostGuard(ctx context.Context) *Guard {
	for g := range guard.Carried(ctx) {
		return g
	}
	return nil
}

func TestDetachUnderFaults(t *testing.T) {
	bubble(t, "a renewal that is still in flight does not shorten the lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true})
		r.sleepUntil(1500 * time.Millisecond)
		require.Positive(t, r.faults.Blocked())
		_, err := c.Detach(g, time.Hour)
		require.NoError(t, err)
		r.faults.Free()
		synctest.Wait()
		assert.Equal(t, time.Hour, r.timeLeftOn("a"))
	})
	for name, fault := range map[string]faultstore.Fault{
		"a request that hangs":      {HangBefore: true},
		"a response that hangs":     {HangAfter: true},
		"a row that is locked once": {Fail: &HeldError{Lease: store.Lease{Name: "a"}}},
	} {
		bubble(t, "it gets past "+name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			g := mustLock(t, c, "a")
			fault.Ops, fault.Times = faultstore.Acquire, 1
			r.faults.Add(fault)
			h, err := c.Detach(g, time.Hour)
			require.NoError(t, err)
			r.faults.Free()
			synctest.Wait()
			assert.Equal(t, 1, r.faults.Hits())
			require.NoError(t, c.Extend(t.Context(), h))
		})
	}
	bubble(t, "after a failure a borrowed lock stays with its handle", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		g, err := c.Borrow(t.Context(), h)
		require.NoError(t, err)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: errDown})
		_, err = c.Detach(g, time.Hour)
		require.ErrorIs(t, err, ErrUnavailable)
		r.faults.Clear()
		time.Sleep(time.Minute)
		require.NoError(t, c.Release(t.Context(), h))
	})
	bubble(t, "a row that has gone is not written again", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "a", Owner: g.Owner()}})
		require.NoError(t, err)
		_, err = c.Detach(g, time.Hour)
		require.ErrorIs(t, err, ErrLost)
		assert.Zero(t, r.timeLeftOn("a"))
	})
	bubble(t, "a lost guard gives its loss", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		r.outage(errDown)
		<-g.Context().Done()
		r.faults.Clear()
		_, err := c.Detach(g, time.Hour)
		require.ErrorIs(t, err, ErrLost)
		synctest.Wait()
		assert.Zero(t, r.timeLeftOn("a"))
	})
}

func TestDetachRefuses(t *testing.T) {
	// refused requires that Detach fails with this text, and leaves the guard alone.
	refused := func(t *testing.T, c *Client, g *Guard, d time.Duration, text string) error {
		t.Helper()
		_, err := c.Detach(g, d)
		require.ErrorIs(t, err, ErrInvalid)
		require.ErrorContains(t, err, text)
		require.NoError(t, g.Err())
		return nil
	}
	bubble(t, "bad arguments", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		for _, d := range []time.Duration{-time.Hour, 0, 60, 30*24*time.Hour + 1} {
			_ = refused(t, c, g, d, "from 200ms to 30 days")
		}
		_ = refused(t, r.healthy(three()), g, time.Hour, "only the client that has acquired it")
		_ = refused(t, c, mustLock(t, c, "b", WithMinHold(time.Minute)), time.Hour, "minimum hold")
		_ = refused(t, c, mustLock(t, c, "c", WithHistory(time.Hour)), time.Hour, "history")
		_, err := c.Detach(nil, time.Hour)
		require.ErrorIs(t, err, ErrInvalid)
		_, err = c.Detach(g, time.Hour)
		require.NoError(t, err)
		_, err = c.Detach(g, time.Hour)
		require.ErrorContains(t, err, "already unlocked or detached")
	})
	bubble(t, "guards that do not have one row to themselves", func(t *testing.T) {
		c := newRig(t).client(three())
		joined, err := c.Lock(mustLock(t, c, "a").Context(), "a", WithJoin())
		require.NoError(t, err)
		_ = refused(t, c, joined, time.Hour, "joined")
		all, err := c.LockAll(t.Context(), []string{"b", "c"})
		require.NoError(t, err)
		for _, g := range all {
			_ = refused(t, c, g, time.Hour, "LockAll")
		}
		require.NoError(t, c.RWLock("d", 2).Write(t.Context(), func(ctx context.Context) error {
			return refused(t, c, innermostGuard(ctx), time.Hour, "write lock")
		}))
	})
	t.Run("inside DoTx", func(t *testing.T) {
		c, err := New(memory.New(), Config{})
		require.NoError(t, err)
		require.NoError(t, c.DoTx(t.Context(), emptydb.Open(t).DB, "a", func(ctx context.Context, _ *sql.Tx) error {
			return refused(t, c, innermostGuard(ctx), time.Hour, "DoTx")
		}))
	})
	bubble(t, "a wrapper that does not hand rows off", func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.client(three()), time.Hour)
		c := r.on(struct{ *memory.Store }{r.mem}, three())
		g := mustLock(t, c, "b")
		_, err := c.Detach(g, time.Hour)
		require.ErrorIs(t, err, ErrMisconfigured)
		require.ErrorContains(t, err, "Passes")
		require.NoError(t, g.Err())
		_, err = c.Adopt(t.Context(), h)
		require.ErrorIs(t, err, ErrMisconfigured)
	})
}
