package scenario_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

func mustBorrow(t *testing.T, c *Client, h Handle, opts ...Option) *Guard {
	t.Helper()
	g, err := c.Borrow(context.Background(), h, opts...)
	require.NoError(t, err)
	return g
}

func TestAdopt(t *testing.T) {
	bubble(t, "the guard is an ordinary one with a greater token", func(t *testing.T) {
		r := newRig(t)
		first, c := r.healthy(three()), r.client(three())
		before := mustLock(t, first, "a", WithMetadata("order 7"))
		h, err := first.Detach(before, time.Hour)
		require.NoError(t, err)
		g, err := c.Adopt(t.Context(), h)
		require.NoError(t, err)
		assert.Greater(t, g.Token(), before.Token())
		row, _ := r.row("a")
		assert.Equal(t, "order 7", row.Metadata)
		assert.Equal(t, 3*time.Second, row.Left, "after a crash the lock is free within a TTL")
		_, err = c.Lock(g.Context(), "a")
		require.ErrorIs(t, err, ErrNested)
		time.Sleep(time.Minute)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
		assert.Zero(t, r.timeLeftOn("a"))
	})
	bubble(t, "exactly one of many callers succeeds, although all have seen the handle's row", func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.healthy(three()), time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Name: "a", Before: func() { time.Sleep(time.Millisecond) }})
		var adopted atomic.Int32
		var all sync.WaitGroup
		for range 10 {
			c := r.client(three())
			all.Go(func() {
				if _, err := c.Adopt(t.Context(), h, WithWait(0)); err == nil {
					adopted.Add(1)
				} else {
					assert.ErrorIs(t, err, ErrLost)
				}
			})
		}
		all.Wait()
		assert.Equal(t, 10, r.faults.Hits())
		assert.EqualValues(t, 1, adopted.Load())
	})
	bubble(t, "waiters neither get the lock in between nor delay it", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "a")
		var served atomic.Int32
		var all sync.WaitGroup
		for _, waiter := range []*Client{c, r.healthy(three())} {
			all.Go(func() {
				assert.NoError(t, waiter.Do(t.Context(), "a", func(context.Context) error { served.Add(1); return nil }))
			})
		}
		r.sleepUntil(10 * time.Second)
		h, err := c.Detach(g, time.Hour)
		require.NoError(t, err)
		r.sleepUntil(2 * time.Minute)
		require.NoError(t, mustBorrow(t, c, h).Unlock())
		g, err = c.Adopt(t.Context(), h)
		require.NoError(t, err)
		r.sleepUntil(2 * time.Minute) // No time has passed.
		assert.Zero(t, served.Load())
		require.NoError(t, g.Unlock())
		all.Wait()
	})
	bubble(t, "calls that cannot succeed leave the handle alone", func(t *testing.T) {
		c := newRig(t).client(three())
		h := mustDetach(t, c, time.Hour)
		for _, opt := range []Option{WithMinHold(time.Minute), WithHistory(time.Hour), WithJoin(), WithTTL(1)} {
			_, err := c.Adopt(t.Context(), h, opt)
			require.ErrorIs(t, err, ErrInvalid)
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := c.Adopt(t.Context(), h, WithParent(canceled))
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, c.Release(t.Context(), h))
	})
}

func TestAdoptUnderFaults(t *testing.T) {
	for name, fault := range map[string]faultstore.Fault{
		"lost responses":      {Lose: unclearError(errDown)},
		"lost requests":       {Fail: unclearError(errDown)},
		"requests that hang":  {HangBefore: true},
		"responses that hang": {HangAfter: true},
	} {
		bubble(t, "even without a wait, it gets past "+name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			h := mustDetach(t, c, time.Hour)
			fault.Ops, fault.Times = faultstore.Acquire, 2
			r.faults.Add(fault)
			g, err := c.Adopt(t.Context(), h, WithWait(0))
			require.NoError(t, err)
			r.faults.Free()
			time.Sleep(time.Minute)
			assert.Equal(t, 2, r.faults.Hits())
			assert.NotZero(t, g.Token())
			require.NoError(t, g.Unlock())
		})
	}
	bubble(t, "it waits out an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.outage(errDown)
		_, err := c.Adopt(t.Context(), h, WithWait(time.Minute))
		require.ErrorIs(t, err, ErrUnavailable)
		require.NotErrorIs(t, err, ErrUnclear)
		time.AfterFunc(time.Minute, r.faults.Clear)
		require.NoError(t, handleCalls(c)["Adopt"](t.Context(), h))
	})
	bubble(t, "a statement that is applied after the call has given up leaves no row", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := c.Adopt(ctx, h)
		require.ErrorIs(t, err, ErrUnclear)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Wait()
		r.faults.Free()
		synctest.Wait()
		assert.Zero(t, r.timeLeftOn("a"))
	})
}

func TestBorrow(t *testing.T) {
	bubble(t, "steps run one after the other, and each starts the duration again", func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.healthy(three()), time.Minute)
		var steps inside
		var all sync.WaitGroup
		for range 4 {
			c := r.client(three())
			all.Go(func() {
				g, err := c.Borrow(t.Context(), h)
				if assert.NoError(t, err) {
					steps.enter(g)
					time.Sleep(2 * time.Minute)
					steps.leave()
					assert.NoError(t, g.Unlock())
				}
			})
		}
		all.Wait()
		steps.check(t)
		assert.Equal(t, time.Minute, r.timeLeftOn("a"))
	})
	bubble(t, "a second borrower can limit its wait, and never waits for itself", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		g := mustBorrow(t, c, h)
		_, err := c.Borrow(g.Context(), h)
		require.ErrorIs(t, err, ErrNested)
		_, err = c.Adopt(t.Context(), h, WithWait(time.Minute))
		require.ErrorIs(t, err, ErrHeld)
		assert.Equal(t, time.Minute, r.at())
	})
	bubble(t, "Close ends the wait", func(t *testing.T) {
		r := newRig(t)
		other, c := r.healthy(three()), r.client(three())
		h := mustDetach(t, other, time.Hour)
		mustBorrow(t, other, h)
		time.AfterFunc(time.Minute, func() { assert.NoError(t, c.Close(t.Context())) })
		_, err := c.Borrow(t.Context(), h)
		require.ErrorIs(t, err, ErrClosed)
		synctest.Wait()
	})
	bubble(t, "the lock of a borrower that is cut off returns to the handle after its TTL", func(t *testing.T) {
		r := newRig(t)
		other := r.healthy(three())
		h := mustDetach(t, other, time.Hour)
		crashed := mustBorrow(t, r.client(three()), h)
		r.outage(errDown)
		r.sleepUntil(3*time.Second - time.Millisecond)
		require.ErrorIs(t, crashed.Err(), ErrLost)
		_, err := other.Borrow(t.Context(), h, WithWait(0))
		require.ErrorIs(t, err, ErrHeld)
		r.sleepUntil(time.Hour)
		_, err = other.TryLock(t.Context(), "a")
		require.ErrorIs(t, err, ErrHeld)
		next := mustBorrow(t, other, h, WithWait(0))
		r.faults.Clear()
		require.ErrorIs(t, crashed.Unlock(), ErrLost)
		synctest.Wait()
		assert.Equal(t, next.Owner(), r.owner("a"))
	})
	bubble(t, "a broken lock stays until its work has stopped", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		g := mustBorrow(t, c, h)
		_, err := r.mem.Break(t.Context(), "a", g.Owner())
		require.NoError(t, err)
		require.ErrorIs(t, c.Release(t.Context(), h), ErrHeld)
		<-g.Context().Done()
		require.ErrorIs(t, g.Unlock(), ErrLost)
		synctest.Wait()
		assert.Zero(t, r.timeLeftOn("a"))
	})
	bubble(t, "detaching the guard replaces the handle", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		_, err := c.Detach(mustBorrow(t, c, h), time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, c.Extend(t.Context(), h), ErrLost)
		assert.Equal(t, time.Minute, r.timeLeftOn("a"))
	})
}
