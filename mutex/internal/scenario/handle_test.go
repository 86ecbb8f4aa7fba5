package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// handleCalls returns the four calls that take a handle, by name.
func handleCalls(c *Client) map[string]func(context.Context, Handle) error {
	unlock := func(g *Guard, err error) error {
		if err != nil {
			return err
		}
		return g.Unlock()
	}
	return map[string]func(context.Context, Handle) error{
		"Extend":  c.Extend,
		"Release": c.Release,
		"Adopt":   func(ctx context.Context, h Handle) error { return unlock(c.Adopt(ctx, h)) },
		"Borrow":  func(ctx context.Context, h Handle) error { return unlock(c.Borrow(ctx, h)) },
	}
}

func TestAHandleThatHasEndedChangesNothing(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *rig, *Client, Handle){
		"expired":  func(*testing.T, *rig, *Client, Handle) { time.Sleep(time.Minute) },
		"released": func(t *testing.T, _ *rig, c *Client, h Handle) { require.NoError(t, c.Release(t.Context(), h)) },
		"adopted": func(t *testing.T, _ *rig, c *Client, h Handle) {
			_, err := c.Adopt(t.Context(), h)
			require.NoError(t, err)
		},
		"adopted and detached again": func(t *testing.T, _ *rig, c *Client, h Handle) {
			g, err := c.Adopt(t.Context(), h)
			require.NoError(t, err)
			_, err = c.Detach(g, time.Minute)
			require.NoError(t, err)
		},
		"expired and taken": func(t *testing.T, _ *rig, c *Client, _ Handle) { mustDetach(t, c, time.Minute) },
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			other := r.healthy(three())
			h := mustDetach(t, other, time.Minute)
			end(t, r, other, h)
			synctest.Wait()
			before := r.liveRows()
			for op, call := range handleCalls(r.client(three())) {
				require.ErrorIs(t, call(t.Context(), h), ErrLost, op)
			}
			assert.Equal(t, before, r.liveRows())
			assert.Zero(t, r.faults.Claims(faultstore.Acquire, "a"))
		})
	}
	bubble(t, "broken: only Release deletes what the operator has left", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Minute)
		_, err := r.mem.Break(t.Context(), "a", r.owner("a"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		for _, op := range []string{"Extend", "Adopt", "Borrow", "Release"} {
			assert.Equal(t, 59*time.Second, r.timeLeftOn("a"))
			err := handleCalls(c)[op](t.Context(), h)
			require.ErrorIs(t, err, ErrLost)
			require.ErrorContains(t, err, "an operator has broken")
		}
		assert.Zero(t, r.timeLeftOn("a"))
	})
}

func TestCallsWithAHandleCheckTheirArguments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.healthy(three()), time.Hour)
		c := r.client(three())
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		for op, call := range handleCalls(c) {
			require.ErrorIs(t, call(t.Context(), h[:len(h)-1]), ErrInvalid, op)
			require.ErrorIs(t, call(nil, h), ErrInvalid, op)
			require.ErrorIs(t, call(canceled, h), context.Canceled, op)
		}
		require.NoError(t, c.Close(t.Context()))
		for op, call := range handleCalls(c) {
			require.ErrorIs(t, call(t.Context(), h), ErrClosed, op)
		}
		assert.Zero(t, r.faults.Calls(faultstore.All))
		require.NoError(t, r.client(three()).Release(t.Context(), " "+h+"\r\n"))
	})
}

func TestExtend(t *testing.T) {
	bubble(t, "it starts the duration again, and keeps the row", func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.healthy(three()), time.Hour)
		c, owner := r.client(three()), r.owner("a")
		for range 3 {
			time.Sleep(59 * time.Minute)
			require.NoError(t, c.Extend(t.Context(), h))
			assert.Equal(t, time.Hour, r.timeLeftOn("a"))
		}
		assert.Equal(t, owner, r.owner("a"))
	})
	bubble(t, "a delayed statement does not touch a later borrower", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Minute)
		time.Sleep(time.Second)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true, Times: 1})
		require.NoError(t, c.Extend(t.Context(), h))
		mustBorrow(t, c, h, WithTTL(time.Hour))
		r.faults.Free()
		synctest.Wait()
		assert.Equal(t, time.Hour+time.Minute, r.timeLeftOn("a"))
	})
	bubble(t, "it does not shorten the row of a borrower", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Minute)
		mustBorrow(t, c, h, WithTTL(time.Hour))
		require.NoError(t, c.Extend(t.Context(), h))
		assert.Equal(t, time.Hour+time.Minute, r.timeLeftOn("a"))
	})
	bubble(t, "it follows the lock to its next owner", func(t *testing.T) {
		r := newRig(t)
		other := r.healthy(three())
		h := mustDetach(t, other, time.Minute)
		time.Sleep(time.Second)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 1, Before: func() {
			assert.NoError(t, handleCalls(other)["Borrow"](t.Context(), h))
		}})
		require.NoError(t, r.client(three()).Extend(t.Context(), h))
	})
	bubble(t, "it gives up after five seconds of an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		time.Sleep(time.Second)
		r.outage(errDown)
		require.ErrorIs(t, c.Extend(t.Context(), h), ErrUnavailable)
		assert.Equal(t, 6*time.Second, r.at())
	})
}

func TestReleaseOfAHandle(t *testing.T) {
	bubble(t, "after a lost response, a missing row proves nothing", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Lose: unclearError(errDown), Times: 1})
		err := c.Release(t.Context(), h)
		require.ErrorIs(t, err, ErrUnclear)
		require.NotErrorIs(t, err, ErrLost)
		assert.Zero(t, r.timeLeftOn("a"))
	})
	bubble(t, "a delayed statement does not delete the row of a later borrower", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, HangBefore: true})
		require.ErrorIs(t, c.Release(t.Context(), h), ErrUnclear)
		g := mustBorrow(t, r.healthy(three()), h)
		r.faults.Free()
		synctest.Wait()
		assert.Equal(t, g.Owner(), r.owner("a"))
	})
	bubble(t, "a borrower that comes between two attempts makes the outcome known", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: unclearError(errDown), Times: 1, Before: func() {
			_, err := c.Borrow(t.Context(), h)
			assert.NoError(t, err)
		}})
		require.ErrorIs(t, c.Release(t.Context(), h), ErrHeld)
	})
	bubble(t, "it is refused while the lock is borrowed", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		g := mustBorrow(t, c, h)
		require.ErrorIs(t, c.Release(t.Context(), h), ErrHeld)
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Release(t.Context(), h))
	})
}

// inspectablePair lets a [pair] hand rows off and read them.
type inspectablePair struct {
	*pair
	store.Inspector
}

func (inspectablePair) Passes(store.Store) bool { return true }

func TestHandlesWaitForReplicas(t *testing.T) {
	open := func(t *testing.T) (*pairRig, *Client) {
		r := newPairRig(t)
		return r, r.on(inspectablePair{r.pair, r.mem}, Config{})
	}
	bubble(t, "every write that the caller relies on", func(t *testing.T) {
		r, c := open(t)
		g := mustLock(t, c, "a")
		r.set(func() { r.lag = 3 * time.Second })
		h, err := c.Detach(g, time.Hour)
		require.NoError(t, err)
		assert.GreaterOrEqual(t, r.at(), 3*time.Second)
		for _, op := range []string{"Extend", "Borrow", "Adopt"} {
			began := time.Now()
			require.NoError(t, handleCalls(c)[op](t.Context(), h), op)
			assert.GreaterOrEqual(t, time.Since(began), 3*time.Second, op)
		}
	})
	bubble(t, "Extend fails, and Adopt keeps the lock until they catch up", func(t *testing.T) {
		r, c := open(t)
		h := mustDetach(t, c, time.Hour)
		time.Sleep(time.Second)
		r.set(r.freeze)
		require.ErrorIs(t, c.Extend(t.Context(), h), ErrNotConfirmed)
		time.AfterFunc(2*time.Minute, func() { r.set(r.follow) })
		g, err := c.Adopt(t.Context(), h)
		require.NoError(t, err)
		assert.Greater(t, r.at(), 2*time.Minute)
		require.NoError(t, g.Unlock())
	})
}

func TestRowOfAHandleNamesWhoTookAndWhoBorrowedIt(t *testing.T) {
	bubble(t, "a step in another process", func(t *testing.T) {
		r := newRig(t)
		taker := r.healthy(Config{Instance: "web1"})
		h, err := taker.Detach(mustLock(t, taker, "deploy"), time.Hour)
		require.NoError(t, err)
		require.Regexp(t, `^detached/.*web1`, r.owner("deploy"))

		g, err := r.healthy(Config{Instance: "web2"}).Borrow(t.Context(), h)
		require.NoError(t, err)
		require.Regexp(t, `^borrowed/.*web2`, r.owner("deploy"))

		require.NoError(t, g.Unlock())
		require.Regexp(t, `^detached/.*web1`, r.owner("deploy"))
	})
}
