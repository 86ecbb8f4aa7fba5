package scenario_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/goroutines"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
)

func TestUnlock(t *testing.T) {
	bubble(t, "Unlock twice", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.healthy(three())
		g := mustLock(t, a, "u2")
		require.NoError(t, g.Unlock())
		h := mustLock(t, b, "u2")
		require.NoError(t, g.Unlock())
		require.NoError(t, g.Unlock())
		require.NoError(t, h.Err())
		row, _ := r.row("u2")
		require.Equal(t, h.Owner(), row.Owner)
		require.NoError(t, h.Unlock())
	})

	bubble(t, "a late Unlock leaves the next holder alone", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(three()), r.healthy(three())
		g := mustLock(t, a, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true})
		h := mustLock(t, b, "job")
		before, _ := r.row("job")
		require.ErrorIs(t, g.Unlock(), ErrLost)
		synctest.Wait()
		after, _ := r.row("job")
		require.Equal(t, before.Owner, after.Owner)
		require.Equal(t, before.Expires, after.Expires)
		_, err := r.healthy(three()).TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, h.Unlock())
	})

	bubble(t, "Unlock works after the request's context is canceled", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: time.Minute})
		ctx, cancel := context.WithCancel(t.Context())
		g, err := c.Lock(ctx, "job")
		require.NoError(t, err)
		cancel()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Delay: 10 * time.Millisecond}) // so that there is a wait
		err = g.UnlockContext(ctx)                                                                      // ctx limits only the wait
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, ErrUnavailable)
		h := mustLock(t, r.healthy(three()), "job")
		require.LessOrEqual(t, r.at(), time.Second)
		require.NoError(t, h.Unlock())
		require.NoError(t, g.Unlock())

		ctx, cancel = context.WithCancel(t.Context())
		g, err = c.Lock(ctx, "job")
		require.NoError(t, err)
		cancel()
		require.NoError(t, g.Unlock())
		_, found := r.row("job")
		require.False(t, found)
	})

	bubble(t, "on a dead connection, the store is asked again", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(Config{}), "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, HangBefore: true})
		require.NoError(t, g.Unlock())
		require.Less(t, r.at(), 3*time.Second)
	})

	bubble(t, "a nil guard", func(t *testing.T) {
		var g *Guard
		require.NoError(t, g.Unlock())
	})
}

func TestClose(t *testing.T) {
	bubble(t, "a failing release does not block the others", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		var wg sync.WaitGroup
		for n := range 50 {
			g := mustLock(t, c, nth(n))
			wg.Go(func() {
				<-g.Context().Done()
				_ = g.Unlock()
			})
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: nth(7), Fail: downError(errDown)})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := c.Close(ctx)
		require.ErrorContains(t, err, nth(7))
		require.ErrorIs(t, err, ErrUnavailable)
		require.NotContains(t, err.Error(), nth(8))
		wg.Wait()
		for n := range 50 {
			_, found := r.row(nth(n))
			require.Equal(t, n == 7, found, nth(n))
		}
		renews := r.faults.Calls(faultstore.Renew)
		time.Sleep(time.Minute)
		require.Equal(t, renews, r.faults.Calls(faultstore.Renew), "no more renewals")
		_ = c.Close(t.Context())
	})

	bubble(t, "Close while locks are in use", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		guards := map[string]*Guard{}
		for _, name := range []string{"quick", "slow", "never"} {
			guards[name] = mustLock(t, c, name)
		}
		var wg sync.WaitGroup
		for name, needs := range map[string]time.Duration{"quick": 100 * time.Millisecond, "slow": 2 * time.Second} {
			wg.Go(func() {
				g := guards[name]
				assert.Zero(t, r.doneAt(g.Context()), "all contexts end at the start of Close")
				assert.ErrorIs(t, context.Cause(g.Context()), ErrClosed)
				time.Sleep(needs)
				_, found := r.row(name)
				assert.True(t, found, "%s: only Unlock deletes the row, not Close", name)
				assert.NoError(t, g.Unlock())
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := c.Close(ctx)
		require.LessOrEqual(t, r.at(), 5*time.Second, "Close returns when all locks are unlocked or lost")
		require.ErrorContains(t, err, `"never"`)
		require.NotContains(t, err.Error(), `"slow"`)
		wg.Wait()
		row, found := r.row("never")
		require.True(t, found)
		require.Positive(t, row.Left)
		h := mustLock(t, r.healthy(three()), "never")
		require.LessOrEqual(t, r.at(), 9*time.Second)
		require.NoError(t, h.Unlock())
		require.ErrorIs(t, guards["never"].Err(), ErrLost)
	})
}

func TestCloseEndsInTime(t *testing.T) {
	for name, tc := range map[string]struct {
		wait func(t *testing.T, r *rig, c *Client)
		says string
	}{
		"a lock": {func(t *testing.T, _ *rig, c *Client) { mustLock(t, c, "job") }, `"job" is still held; its row expires within 3s`},
		"a release": {func(t *testing.T, r *rig, c *Client) {
			g := mustLock(t, c, "job")
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, HangBefore: true})
			go func() { _ = g.Unlock() }()
			synctest.Wait()
		}, `"job" is unlocked, but the store has not confirmed it`},
		"a cleanup": {func(t *testing.T, r *rig, c *Client) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
			_, err := c.TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrUnavailable)
		}, `"job": cleanup after a failed Lock timed out`},
		"a renewal": {func(t *testing.T, r *rig, c *Client) {
			g := mustLock(t, c, "job")
			r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true})
			time.Sleep(1200 * time.Millisecond)
			require.NoError(t, g.Unlock())
		}, "timed out waiting for a renewal"},
	} {
		bubble(t, "the error names what Close has waited for: "+name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			tc.wait(t, r, c)
			ctx, cancel := context.WithTimeoutCause(t.Context(), 100*time.Millisecond, errors.New("the shutdown takes too long"))
			defer cancel()
			err := c.Close(ctx)
			require.ErrorContains(t, err, tc.says)
			require.ErrorContains(t, err, "the shutdown takes too long")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotContains(t, err.Error(), "hook")
			if name != "a renewal" {
				require.NotContains(t, err.Error(), "renewal")
			}
		})
	}

	bubble(t, "the context of Close ends before the work", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "busy")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.Close(ctx)
		require.Equal(t, time.Second, r.at())
		require.ErrorContains(t, err, `"busy"`)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		renews := r.faults.Calls(faultstore.Renew)
		<-time.After(10 * time.Second)
		require.Equal(t, renews, r.faults.Calls(faultstore.Renew), "locks are renewed only until Close returns")
		var lost *LostError
		require.ErrorAs(t, g.Unlock(), &lost)
		require.Equal(t, Abandoned, lost.Reason)
	})

	bubble(t, "Unlock after Close takes at most 100 ms", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second})
		g := mustLock(t, c, "job")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, c.Close(ctx))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, HangBefore: true})
		at := r.at()
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		require.LessOrEqual(t, r.at()-at, 100*time.Millisecond)
	})

	bubble(t, "Close of an idle client returns at once", func(t *testing.T) {
		c := newRig(t).client(three())
		require.NoError(t, c.Close(t.Context()))
		require.NoError(t, c.Close(t.Context()))
	})
}

// TestManyGuards checks that many held locks cause only a few store calls (the bounded-load rule).
func TestManyGuards(t *testing.T) {
	bubble(t, "a thousand guards at R = 1 s cost two calls a second", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		var guards []*Guard
		for n := range 1000 {
			guards = append(guards, mustLock(t, c, nth(n)))
		}
		before := goroutines.Bubble()
		time.Sleep(2 * time.Second)
		calls := r.faults.Calls(faultstore.Renew)
		time.Sleep(100 * time.Second)
		require.InDelta(t, 200, r.faults.Calls(faultstore.Renew)-calls, 25)
		synctest.Wait()
		require.LessOrEqual(t, goroutines.Bubble(), before, "no goroutine per guard")
		for _, g := range guards {
			require.NoError(t, g.Err())
			require.NoError(t, g.Unlock())
		}
	})

	bubble(t, "a short lease does not increase the renewals of long ones", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second})
		for n := range pace.ExhaustiveOrQuick(3000, 600) { // more than one batch
			mustKeep(t, mustLock(t, c, nth(n)))
		}
		short := mustLock(t, c, "short", WithTTL(200*time.Millisecond))
		time.Sleep(15 * time.Second)
		renewed := r.faults.Claims(faultstore.Renew, nth(0))
		time.Sleep(100 * time.Second)
		require.InDelta(t, 10, r.faults.Claims(faultstore.Renew, nth(0))-renewed, 2)
		require.NoError(t, short.Err())
		require.NoError(t, short.Unlock())
	})
}
