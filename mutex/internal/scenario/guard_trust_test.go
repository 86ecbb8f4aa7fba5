package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// TestTrust checks the trust window, which ends TTL − Margin after the client sent the last renewal that is known to
// have succeeded.
func TestTrust(t *testing.T) {
	bubble(t, "the network goes silent", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		last := r.lastRenewalBefore(1500 * time.Millisecond)
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		require.Equal(t, last+threeTrust, r.doneAt(g.Context()), "exactly at the end of the trust window")
		var lost *LostError
		require.ErrorAs(t, g.Err(), &lost)
		require.Equal(t, Unconfirmed, lost.Reason)
		require.Equal(t, g.Err(), context.Cause(g.Context()))
		_, err := r.healthy(three()).TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrHeld, "the row expires one margin after the end of the trust window")
		h := mustLock(t, r.healthy(three()), "job")
		require.GreaterOrEqual(t, r.at(), last+3*time.Second)
		require.NoError(t, h.Unlock())
		require.Positive(t, r.faults.Hits())
	})

	bubble(t, "a definite response is not retried", func(t *testing.T) {
		r := newRig(t)
		var events eventLog
		cfg := three()
		cfg.Hooks = events.hooks()
		a, b := r.client(cfg), r.healthy(three())
		g := mustLock(t, a, "job", WithTTL(30*time.Second))
		r.sleepUntil(5 * time.Second)
		_, err := r.mem.Release(t.Context(), []store.Claim{{Name: "job", Owner: g.Owner()}})
		require.NoError(t, err)
		h := mustLock(t, b, "job")
		at := r.doneAt(g.Context())
		require.LessOrEqual(t, at, 11*time.Second, "at the next renewal, R + 10 %")
		var lost *LostError
		require.ErrorAs(t, g.Err(), &lost)
		require.Equal(t, Taken, lost.Reason)
		renews := r.faults.Calls(faultstore.Renew)
		time.Sleep(time.Minute)
		require.Equal(t, renews, r.faults.Calls(faultstore.Renew), "no renewals after the loss")
		require.Equal(t, 1, events.count(evLost))
		require.NoError(t, h.Err())
		require.NoError(t, h.Unlock())
	})

	bubble(t, "an expired lease is not revived", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 2 * time.Second})
		g := mustLock(t, c, "x")
		before, _ := r.row("x")
		r.outage(errDown)
		r.sleepUntil(2500 * time.Millisecond)
		r.faults.Clear()
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, g.Err(), ErrLost)
		after, _ := r.row("x")
		require.Equal(t, before.Expires, after.Expires)
		h := mustLock(t, c, "x")
		again, _ := r.row("x")
		require.True(t, again.Acquired.After(before.Acquired))
		require.NoError(t, h.Unlock())
	})

	bubble(t, "a success that is processed after the trust window has no effect", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 2 * time.Second, Renew: 600 * time.Millisecond})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangAfter: true}) // the renewal is applied, but its response is delayed
		at := r.doneAt(g.Context())
		require.Equal(t, 1800*time.Millisecond, at)
		r.faults.Free()
		renews := r.faults.Calls(faultstore.Renew)
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, g.Err(), ErrLost)
		time.Sleep(time.Minute)
		require.Equal(t, renews, r.faults.Calls(faultstore.Renew), "no further renewals")
	})

	bubble(t, "the row of a lost guard is deleted by its Unlock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 2 * time.Second, Renew: 600 * time.Millisecond})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangAfter: true})
		<-g.Context().Done()
		r.faults.Free()
		r.faults.Clear()
		row, _ := r.row("job")
		require.Positive(t, row.Left, "the row of the applied renewal stays, because the work may still run")
		require.ErrorIs(t, g.Unlock(), ErrLost)
		synctest.Wait()
		_, found := r.row("job")
		require.False(t, found)
	})
}

func TestTrustCountsFromTheRequest(t *testing.T) {
	bubble(t, "slow hooks and callbacks delay no lock", func(t *testing.T) {
		r := newRig(t)
		cfg := three()
		cfg.Hooks.Lost = func(Event) { time.Sleep(time.Minute) }
		c := r.client(cfg)
		g := mustLock(t, c, "job")
		context.AfterFunc(g.Context(), func() { time.Sleep(time.Minute) })
		r.outage(errDown)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { assert.Equal(t, threeTrust, r.doneAt(g.Context())) })
		}
		wg.Wait()
		time.Sleep(2 * time.Minute) // wait for the slow functions
	})

	bubble(t, "the trust window counts from the request, not from the response", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 3 * time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 700 * time.Millisecond})
		g := mustLock(t, c, "job")
		require.Equal(t, 700*time.Millisecond, r.at())
		r.faults.Clear()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true})
		require.Equal(t, threeTrust, r.doneAt(g.Context()))
	})
}

func TestTakeoverAtExpiry(t *testing.T) {
	bubble(t, "the row's expiry counts, not the TTL of the waiting client", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(Config{TTL: 30 * time.Second}), r.healthy(Config{TTL: 2 * time.Second})
		_ = mustLock(t, a, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		_, err := b.Lock(t.Context(), "job", WithWait(25*time.Second))
		require.ErrorIs(t, err, ErrHeld)
		h := mustLock(t, b, "job")
		require.GreaterOrEqual(t, r.at(), 30*time.Second)
		row, _ := r.row("job")
		require.Equal(t, 2*time.Second, row.Left)
		require.NoError(t, h.Unlock())
	})

	bubble(t, "an expired row is taken over in the first round trip", func(t *testing.T) {
		r := newRig(t)
		_, err := r.mem.Acquire(t.Context(), store.Claim{Name: "job", Owner: "dead/x", TTL: time.Second})
		require.NoError(t, err)
		time.Sleep(10 * time.Minute)
		began := r.at()
		c := r.client(Config{TTL: time.Minute})
		g := mustLock(t, c, "job")
		require.Equal(t, began, r.at())
		require.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
		require.NoError(t, g.Unlock())
	})

	bubble(t, "a dead holder's lock is taken over at its expiry, not earlier", func(t *testing.T) {
		for range 50 {
			r := newRig(t)
			a, b := r.client(three()), r.healthy(three())
			_ = mustLock(t, a, "crash")
			r.sleepUntil(1500 * time.Millisecond)
			r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
			row, _ := r.row("crash")
			expiry := r.at() + row.Left
			h := mustLock(t, b, "crash")
			require.GreaterOrEqual(t, r.at(), expiry)
			require.LessOrEqual(t, r.at(), expiry+50*time.Millisecond)
			require.NoError(t, h.Unlock())
		}
	})
}

func TestRenewals(t *testing.T) {
	bubble(t, "one failed renewal is no loss", func(t *testing.T) {
		r := newRig(t)
		var events eventLog
		cfg := three()
		cfg.Hooks = events.hooks()
		c := r.client(cfg)
		g := mustLock(t, c, "job")
		r.sleepUntil(500 * time.Millisecond)
		r.outage(errDown)
		r.sleepUntil(1400 * time.Millisecond)
		r.faults.Clear()
		require.Positive(t, r.faults.Hits())
		r.sleepUntil(10 * time.Second)
		require.NoError(t, g.Err())
		require.Equal(t, 1, events.count(evAtRisk))
		require.Zero(t, events.count(evLost))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 2, Fail: downError(errDown)})
		r.sleepUntil(20 * time.Second)
		require.Equal(t, 2, events.count(evAtRisk), "one event until the next success")
		require.NoError(t, g.Unlock())
	})

	bubble(t, "the late response to an old renewal does not hide that later ones fail", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 1, HangBefore: true})
		r.sleepUntil(18 * time.Second) // another renewal has succeeded beside it
		r.outage(errDown)
		r.sleepUntil(31 * time.Second)
		left := g.Remaining()
		require.Equal(t, 1, c.Health(t.Context()).AtRisk)
		r.faults.Free()
		synctest.Wait()
		require.Equal(t, left, g.Remaining())
		require.Equal(t, 1, c.Health(t.Context()).AtRisk)
	})

	bubble(t, "a store that panics", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 6 * time.Second, Renew: time.Second})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 1, Panic: true})
		r.sleepUntil(4 * time.Second)
		require.NoError(t, g.Err())
		require.Positive(t, r.faults.Hits())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Panic: true})
		<-g.Context().Done()
		require.ErrorIs(t, g.Err(), ErrLost)
	})

	bubble(t, "a renewal in flight does not revive a released lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		for _, hold := range []func(){func() { r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true}) }, func() { r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangAfter: true}) }} {
			g := mustLock(t, c, "job")
			hold()
			time.Sleep(1200 * time.Millisecond) // the renewal, or its response, is in flight
			require.NoError(t, g.Unlock())
			renews := r.faults.Calls(faultstore.Renew)
			r.faults.Free()
			r.faults.Clear()
			time.Sleep(time.Minute)
			_, found := r.row("job")
			require.False(t, found)
			require.Equal(t, renews, r.faults.Calls(faultstore.Renew))
		}
	})
}

func TestRenewalsOverTime(t *testing.T) {
	bubble(t, "five hundred guards on a slow store", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		var guards []*Guard
		for n := range 500 {
			guards = append(guards, mustLock(t, c, nth(n)))
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Delay: 50 * time.Millisecond})
		time.Sleep(30 * time.Second)
		for _, g := range guards {
			require.NoError(t, g.Err())
		}
	})

	bubble(t, "WithMaxHold ends stuck work", func(t *testing.T) {
		for _, drain := range []time.Duration{0, time.Millisecond} {
			r := newRig(t)
			cfg := three()
			cfg.Drain = drain
			c := r.client(cfg)
			g := mustLock(t, c, "job", WithMaxHold(10*time.Second))
			require.Equal(t, 10*time.Second, r.doneAt(g.Context()))
			require.ErrorIs(t, context.Cause(g.Context()), context.DeadlineExceeded)
			h := mustLock(t, r.healthy(three()), "job")
			bound := 13 * time.Second
			if drain == 0 {
				bound += 3 * time.Second
			}
			require.LessOrEqual(t, r.at(), bound+50*time.Millisecond, "limit + Drain + L")
			var lost *LostError
			require.ErrorAs(t, g.Err(), &lost)
			require.Equal(t, Abandoned, lost.Reason)
			require.NoError(t, h.Unlock())
		}
	})

	bubble(t, "a hundred renewals, one release", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		first, _ := r.row("job")
		time.Sleep(110 * time.Second)
		last, _ := r.row("job")
		require.GreaterOrEqual(t, r.faults.Calls(faultstore.Renew), 100)
		require.Equal(t, first.Acquired, last.Acquired)
		require.True(t, last.Renewed.After(first.Renewed) && last.Expires.After(first.Expires))
		require.NoError(t, g.Unlock())
		_, found := r.row("job")
		require.False(t, found)
	})

	bubble(t, "a renewal without a response is retried", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 1, Lose: unclearError(errDown)})
		time.Sleep(20 * time.Second)
		require.Positive(t, r.faults.Hits())
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
}
