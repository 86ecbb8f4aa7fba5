package scenario_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// sends records when renewals are sent.
type sends struct {
	mu sync.Mutex
	at []time.Duration
}

func (r *pairRig) sends() *sends {
	s := &sends{}
	r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Before: func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.at = append(s.at, r.at())
	}})
	return s
}

func (s *sends) all() []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]time.Duration(nil), s.at...)
}

// TestConfirmedRenewals checks the trust window of a held lock on a store with replicas.
func TestConfirmedRenewals(t *testing.T) {
	bubble(t, "the trust window grows only when the replicas show a renewal", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(three())
		g := mustLock(t, a, "job")
		r.set(func() { r.lag = 400 * time.Millisecond })
		sent := r.sends()
		before := time.Duration(0) // when the request was sent from which the trust window counts
		for range 10 {
			n := len(sent.all())
			for len(sent.all()) == n {
				require.NoError(t, g.Err())
				time.Sleep(10 * time.Millisecond)
			}
			renewed := sent.all()[n]
			r.sleepUntil(renewed + 399*time.Millisecond)
			require.Equal(t, before+threeTrust-r.at(), g.Remaining(), "the replica does not show the renewal yet")
			r.sleepUntil(renewed + 520*time.Millisecond)
			require.Equal(t, renewed+threeTrust-r.at(), g.Remaining(), "now the replica shows the renewal")
			before = renewed
		}
		requireSpaced(t, r.checked())
		require.Less(t, len(r.checked()), 100)
		require.NoError(t, g.Unlock())
	})
	bubble(t, "the replica is frozen while the lock is held", func(t *testing.T) {
		r := newPairRig(t)
		var events eventLog
		cfg := three()
		cfg.Hooks = events.hooks()
		a := r.client(cfg)
		g := mustLock(t, a, "job")
		sent := r.sends()
		r.sleepUntil(3500 * time.Millisecond)
		confirmed := sent.all()
		r.set(r.freeze)
		end := r.doneAt(g.Context())
		require.Equal(t, confirmed[len(confirmed)-1]+threeTrust, end, "the trust window of the last renewal that the replica shows")
		require.GreaterOrEqual(t, len(sent.all()), len(confirmed)+2, "renewals continued")
		var lost *LostError
		require.ErrorAs(t, g.Err(), &lost)
		require.Equal(t, Unconfirmed, lost.Reason)
		require.ErrorIs(t, g.Err(), ErrNotConfirmed)
		require.NotErrorIs(t, g.Err(), ErrUnavailable)
		require.InDelta(t, 2, lost.Attempts, 1, "Attempts counts renewals, not checks")
		synctest.Wait()
		require.Equal(t, 1, events.count(evAtRisk))
		require.Equal(t, 1, events.count(evLost))
		checks := len(r.checked())
		requireSpaced(t, r.checked())
		time.Sleep(time.Minute)
		require.Len(t, r.checked(), checks, "nothing is checked after the loss")
	})
	bubble(t, "the replica is back before the trust window ends", func(t *testing.T) {
		r := newPairRig(t)
		var events eventLog
		cfg := three()
		cfg.Hooks = events.hooks()
		a := r.client(cfg)
		g := mustLock(t, a, "job")
		for range 5 {
			r.set(r.freeze)
			time.Sleep(1300 * time.Millisecond)
			r.set(r.follow)
			time.Sleep(3 * time.Second)
			require.NoError(t, g.Err())
		}
		require.Zero(t, events.count(evLost))
		require.NoError(t, g.Unlock())
	})
	bubble(t, "the replica cannot be reached while the lock is held", func(t *testing.T) {
		r := newPairRig(t)
		var events eventLog
		cfg := three()
		cfg.Hooks = events.hooks()
		a := r.client(cfg)
		g := mustLock(t, a, "job")
		r.sleepUntil(500 * time.Millisecond)
		r.set(func() { r.refuse = downError(errDown) })
		r.sleepUntil(1200 * time.Millisecond)
		require.Equal(t, 1, a.Health(t.Context()).AtRisk)
		require.Equal(t, 1, events.count(evAtRisk))
		require.ErrorIs(t, events.of(evAtRisk)[0].Err, errDown)
		require.ErrorIs(t, events.of(evAtRisk)[0].Err, ErrNotConfirmed)
		r.sleepUntil(2 * time.Second)
		require.Equal(t, 1, events.count(evAtRisk), "once")
		require.Zero(t, events.count(evRenewed), "no renewal is reported before it is confirmed")
		require.Zero(t, a.Health(t.Context()).Breaker.Failures)
		r.set(func() { r.refuse = nil })
		r.sleepUntil(2900 * time.Millisecond)
		require.NoError(t, g.Err())
		require.Zero(t, a.Health(t.Context()).AtRisk)
		require.Positive(t, events.count(evRenewed))
		require.NoError(t, g.Unlock())
	})
}

func TestRenewalsWithDivergingReplicas(t *testing.T) {
	bubble(t, "another owner's row on the replica does not prove a loss", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(three())
		g := mustLock(t, a, "job")
		r.set(func() {
			r.foreign["job"] = store.Lease{Name: "job", Owner: "other/1", Expires: time.Now().Add(time.Hour)}
		})
		require.Equal(t, threeTrust, r.doneAt(g.Context()), "but it confirms nothing")
		require.ErrorIs(t, g.Err(), ErrNotConfirmed)
	})
	bubble(t, "split brain: the old primary continues, and a replica without the renewals is promoted", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(three())
		g := mustLock(t, a, "job")
		r.set(r.freeze)
		split := memory.New()
		_, err := split.Acquire(t.Context(), store.Claim{Name: "job", Owner: g.Owner(), TTL: 3 * time.Second})
		require.NoError(t, err)
		h := mustLock(t, r.on(split, three()), "job")
		require.Less(t, r.at(), 3100*time.Millisecond)
		require.Error(t, g.Context().Err(), "two inside")
		require.ErrorIs(t, g.Err(), ErrLost)
		row, found := r.row("job")
		require.True(t, found && row.Expires.Sub(r.start) > 4*time.Second, "the lock was renewed on the old primary")
		require.NoError(t, h.Unlock())
	})
	bubble(t, "replicas that are far behind still confirm renewals", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{TTL: 30 * time.Second, Renew: 300 * time.Millisecond})
		g := mustLock(t, a, "job")
		r.set(func() { r.lag = 18 * time.Second })
		time.Sleep(pace.ExhaustiveOrQuick(5*time.Minute, 90*time.Second))
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
	bubble(t, "the shortest TTL", func(t *testing.T) {
		r := newPairRig(t)
		r.set(func() { r.slow = 5 * time.Millisecond })
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 5 * time.Millisecond})
		g := mustLock(t, r.client(Config{TTL: 200 * time.Millisecond}), "job")
		time.Sleep(time.Minute)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
	bubble(t, "at risk, confirmed, and at risk again", func(t *testing.T) {
		r := newPairRig(t)
		var events eventLog
		a := r.client(Config{TTL: time.Minute, Renew: 5 * time.Second, Hooks: events.hooks()})
		g := mustLock(t, a, "job")
		r.set(func() { r.refuse = downError(errDown) })
		r.sleepUntil(12 * time.Second) // two renewals
		require.Equal(t, 1, events.count(evAtRisk))
		r.set(func() { r.refuse = nil; r.frozen = r.start.Add(7 * time.Second) })
		r.sleepUntil(12500 * time.Millisecond)
		require.Equal(t, 1, events.count(evRenewed), "the first renewal is confirmed")
		r.set(func() { r.refuse = downError(errDown) })
		r.sleepUntil(13 * time.Second)
		require.Equal(t, 2, events.count(evAtRisk), "the second renewal is not confirmed")
		require.NoError(t, g.Unlock())
	})
	bubble(t, "1,000 guards are checked together", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		guards := make([]*Guard, 1000)
		for i := range guards {
			guards[i] = mustLock(t, a, fmt.Sprint(i))
		}
		acquired := len(r.checked())
		require.Equal(t, 1000, acquired, "one check per lock, because the first one succeeded")
		time.Sleep(35 * time.Second) // three rounds
		renewals := r.faults.Calls(faultstore.Renew)
		checks := r.checked()[acquired:]
		assert.Len(t, checks, renewals, "as many checks as batches")
		for i := 0; i < len(checks); i += 2 {
			assert.Equal(t, checks[i].at, checks[i+1].at, "both batches are checked at the same time")
			assert.Equal(t, 1000, checks[i].leases+checks[i+1].leases)
		}
		for _, g := range guards {
			require.NoError(t, g.Err())
			require.Greater(t, g.Remaining(), 15*time.Second)
			require.NoError(t, g.Unlock())
		}
	})
}

// TestChecksThatHang checks held locks while replicas do not respond.
func TestChecksThatHang(t *testing.T) {
	bubble(t, "hanging checks delay no renewal, and do not pile up", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		g := mustLock(t, a, "job")
		sent := r.sends()
		r.set(r.hang)
		require.Equal(t, 27*time.Second, r.doneAt(g.Context()))
		at := sent.all()
		require.GreaterOrEqual(t, len(at), 2)
		for i := 1; i < len(at); i++ {
			require.LessOrEqual(t, at[i]-at[i-1], 11*time.Second)
		}
		checks := r.checked()[1:]
		require.LessOrEqual(t, len(checks), call.MaxHung)
		require.Greater(t, len(checks), 3)
		require.LessOrEqual(t, checks[0].at-at[0], 100*time.Millisecond)
		require.Greater(t, checks[1].at-checks[0].at, 4*time.Second, "one check at a time, for a third of the remaining trust window")
	})
	bubble(t, "a group has only one check in flight, even if more locks are renewed", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{TTL: 30 * time.Second, Renew: time.Second})
		g, h := mustLock(t, a, "job"), mustLock(t, a, "other")
		r.set(func() { r.slow = 3 * time.Second })
		time.Sleep(time.Minute)
		r.set(func() { require.Equal(t, 1, r.most) })
		require.InDelta(t, 20, len(r.checked()), 3)
		require.NoError(t, g.Err())
		require.Greater(t, g.Remaining(), 20*time.Second)
		require.NoError(t, g.Unlock())
		require.NoError(t, h.Unlock())
	})
	bubble(t, "a check for long leases does not delay checks for short ones", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		long := mustLock(t, a, "long", WithTTL(24*time.Hour))
		short := mustLock(t, a, "short", WithTTL(time.Second))
		r.set(func() { r.stuck = "long"; r.hang() })
		time.Sleep(2 * time.Minute) // then the maximum number of checks is abandoned
		require.NoError(t, short.Err())
		require.Positive(t, r.hanging.Load())
		require.NoError(t, long.Err())
		require.NoError(t, short.Unlock())
		require.NoError(t, long.Unlock())
	})
	bubble(t, "checks for acquisitions do not use up the calls for renewals", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(three())
		g := mustLock(t, a, "mine")
		r.set(func() { r.stuck = "theirs"; r.hang() })
		_, err := a.Lock(t.Context(), "theirs", WithWait(time.Minute))
		require.ErrorIs(t, err, ErrUnavailable)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
	bubble(t, "Unlock and Close do not wait for hanging checks", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		g := mustLock(t, a, "job")
		r.set(r.hang)
		time.Sleep(11200 * time.Millisecond)
		require.Len(t, r.checked(), 2)
		require.Equal(t, 2, checking(), "the check, and the goroutine that waits for it")
		start := time.Now()
		require.NoError(t, g.Unlock())
		require.Zero(t, time.Since(start))
		require.NoError(t, a.Close(t.Context()))
		require.Less(t, time.Since(start), 100*time.Millisecond)
		synctest.Wait()
		require.Equal(t, 1, checking(), "the abandoned check")
		r.set(r.free)
		synctest.Wait()
		require.Zero(t, checking())
	})
	bubble(t, "Close ends the check for a held lock", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		g := mustLock(t, a, "job")
		r.set(r.hang)
		time.Sleep(11200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		require.Error(t, a.Close(ctx))
		require.Less(t, time.Since(start), 1100*time.Millisecond)
		checks := len(r.checked())
		time.Sleep(time.Hour)
		require.Len(t, r.checked(), checks)
		require.ErrorIs(t, g.Err(), ErrLost)
		require.Equal(t, 1, checking(), "the abandoned check")
	})
}

// TestConfirmedLife checks other ends of a lock on a store with replicas.
func TestConfirmedLife(t *testing.T) {
	bubble(t, "no check runs while everything is confirmed", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		g := mustLock(t, a, "job")
		time.Sleep(11200 * time.Millisecond)
		require.Len(t, r.checked(), 2)
		synctest.Wait()
		require.Zero(t, checking())
		checks := len(r.checked())
		require.NoError(t, g.Unlock())
		time.Sleep(time.Hour)
		require.Len(t, r.checked(), checks)
	})
	bubble(t, "unlocked while its renewal is not confirmed", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		g := mustLock(t, a, "job")
		r.set(r.freeze)
		time.Sleep(12 * time.Second)
		checks := len(r.checked())
		require.Greater(t, checks, 1)
		require.Zero(t, checking(), "between checks")
		require.NoError(t, g.Unlock())
		time.Sleep(time.Hour)
		require.Len(t, r.checked(), checks)
	})
	bubble(t, "MaxHold and Drain with replicas", func(t *testing.T) {
		r := newPairRig(t)
		cfg := three()
		cfg.Drain = 5 * time.Second
		a := r.client(cfg)
		r.set(func() { r.lag = 100 * time.Millisecond })
		g := mustLock(t, a, "job", WithMaxHold(10*time.Second))
		from := r.at()
		require.Equal(t, from+10*time.Second, r.doneAt(g.Context()))
		time.Sleep(4 * time.Second)
		require.NotErrorIs(t, g.Err(), ErrLost, "the lock is renewed while it drains")
		require.Greater(t, g.Remaining(), time.Second)
		time.Sleep(5 * time.Second)
		var lost *LostError
		require.ErrorAs(t, g.Err(), &lost)
		require.Equal(t, Abandoned, lost.Reason)
	})
}
