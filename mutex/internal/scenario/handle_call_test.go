package scenario_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

func (r *rig) liveRows() (rows []store.Lease) {
	for row, err := range r.mem.List(r.t.Context(), "") {
		require.NoError(r.t, err)
		if row.Left > 0 {
			rows = append(rows, row)
		}
	}
	return rows
}

// detour is the store of a rig, in which a test can replace Get, and can change the requests and results of writes.
type detour struct {
	store.Store
	store.Inspector
	get     func() (store.Lease, error)
	acquire func(store.Claim) error
	renewed func(*store.Lease)
}

func (r *rig) detour(d detour) *Client {
	d.Store, d.Inspector = r.faults, r.mem
	return r.on(&d, Config{})
}

func (*detour) Passes(store.Store) bool { return true }

func (d *detour) Get(ctx context.Context, name string) (store.Lease, error) {
	if d.get != nil {
		return d.get()
	}
	return d.Inspector.Get(ctx, name)
}

func (d *detour) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if d.acquire != nil {
		if err := d.acquire(c); err != nil {
			return store.Lease{}, err
		}
	}
	return d.Store.Acquire(ctx, c)
}

func (d *detour) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := d.Store.Renew(ctx, claims)
	if err == nil && d.renewed != nil {
		d.renewed(&results[0].Lease)
	}
	return results, err
}

func TestAReadDecidesNothingAboutAHandle(t *testing.T) {
	for op := range handleCalls(nil) {
		for i, shown := range []string{"no row", "an earlier owner", "an earlier borrower"} {
			bubble(t, op+" while a replica shows "+shown, func(t *testing.T) {
				r := newRig(t)
				other := r.healthy(three())
				h := mustDetach(t, other, time.Hour)
				var stale [3]store.Lease
				stale[1], _ = r.row("a")
				g := mustBorrow(t, other, h)
				stale[2], _ = r.row("a")
				require.NoError(t, g.Unlock())
				call := handleCalls(r.detour(detour{get: func() (store.Lease, error) { return stale[i], nil }}))[op]
				require.NoError(t, call(t.Context(), h))
				_ = other.Release(t.Context(), h)
				require.ErrorIs(t, call(t.Context(), h), ErrLost)
			})
		}
		bubble(t, op+" on a former primary that cannot commit", func(t *testing.T) {
			h, former := mustDetach(t, newRig(t).healthy(three()), time.Hour), newRig(t)
			former.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangAfter: true})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := handleCalls(former.client(three()))[op](ctx, h)
			require.ErrorIs(t, err, ErrUnavailable)
			require.NotErrorIs(t, err, ErrUnclear)
		})
		bubble(t, op+" through a wrapper that allows only its own names", func(t *testing.T) {
			h := mustDetach(t, newRig(t).healthy(three()), time.Hour)
			c := newRig(t).detour(detour{acquire: func(store.Claim) error { return errors.New("not a name of this service") }})
			require.ErrorIs(t, handleCalls(c)[op](t.Context(), h), ErrLost)
			require.NoError(t, c.Close(t.Context()))
		})
		bubble(t, op+" spares a live borrower although the store reads its clock late", func(t *testing.T) {
			r := newRig(t)
			other := r.healthy(Config{TTL: time.Second})
			h := mustDetach(t, other, time.Hour)
			g := mustBorrow(t, other, h)
			c := r.detour(detour{renewed: func(row *store.Lease) {
				time.Sleep(time.Second)
				row.Left -= time.Second
			}})
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			require.Error(t, handleCalls(c)[op](ctx, h))
			time.Sleep(time.Second)
			require.NoError(t, g.Unlock())
		})
	}
}

func TestUnknownOutcomesOfHandles(t *testing.T) {
	bubble(t, "Release does not succeed beside an Adopt", func(t *testing.T) {
		r := newRig(t)
		worker := r.healthy(three())
		h := mustDetach(t, worker, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: unclearError(errDown), Before: func() {
			assert.NoError(t, handleCalls(worker)["Adopt"](t.Context(), h))
		}})
		require.ErrorIs(t, r.client(three()).Release(t.Context(), h), ErrUnclear)
	})
	bubble(t, "Detach and Unlock recognize a handoff that the store never confirms", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		borrowed, plain := mustBorrow(t, c, mustDetach(t, c, time.Hour)), mustLock(t, c, "b")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Lose: unclearError(errDown)})
		require.NoError(t, borrowed.Unlock())
		_, err := c.Detach(plain, time.Hour)
		require.NoError(t, err)
	})
	bubble(t, "the only Adopt is no duplicate if its own row has expired", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h := mustDetach(t, c, time.Hour)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Lose: unclearError(errDown)})
		r.outage(errDown)
		time.AfterFunc(time.Minute, r.faults.Clear)
		_, err := c.Adopt(t.Context(), h)
		require.ErrorIs(t, err, ErrUnclear)
		require.NotErrorIs(t, err, ErrLost)
	})
}

func TestFailedHandleCallsLeaveNothing(t *testing.T) {
	bubble(t, "Close during the read of an Adopt", func(t *testing.T) {
		r := newRig(t)
		h := mustDetach(t, r.healthy(three()), time.Hour)
		c := r.detour(detour{get: func() (store.Lease, error) {
			time.Sleep(time.Second)
			return r.mem.Get(t.Context(), "a")
		}})
		time.AfterFunc(time.Millisecond, func() { assert.NoError(t, c.Close(t.Context())) })
		_, err := c.Adopt(t.Context(), h)
		require.ErrorIs(t, err, ErrClosed)
		require.NotErrorIs(t, err, ErrUnavailable)
		time.Sleep(time.Minute)
		require.NoError(t, r.healthy(three()).Release(t.Context(), h))
	})
	for name, fault := range map[string]faultstore.Fault{"request": {HangBefore: true}, "response": {HangAfter: true}} {
		bubble(t, "a Borrow that is canceled during its "+name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			h := mustDetach(t, c, time.Hour)
			fault.Ops, fault.Times = faultstore.Acquire, 1
			r.faults.Add(fault)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := c.Borrow(ctx, h)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			synctest.Wait()
			r.faults.Free()
			synctest.Wait()
			require.NoError(t, r.healthy(three()).Release(t.Context(), h))
		})
	}
	for outage := 7 * time.Second; outage < 14*time.Second; outage += 500 * time.Millisecond {
		bubble(t, "a Detach whose statement arrives after an outage of "+outage.String(), func(t *testing.T) {
			r := newRig(t)
			c := r.detour(detour{acquire: func(claim store.Claim) error {
				if claim.Predecessor == "" {
					return nil
				}
				time.AfterFunc(outage+500*time.Millisecond-r.at(), func() { _, _ = r.mem.Acquire(t.Context(), claim) })
				return unclearError(errDown)
			}})
			g := mustLock(t, c, "a")
			r.outage(errDown)
			time.AfterFunc(outage, r.faults.Clear)
			_, err := c.Detach(g, 24*time.Hour)
			require.ErrorIs(t, err, ErrUnclear)
			time.Sleep(time.Minute)
			assert.Empty(t, r.liveRows())
		})
	}
}

func TestTimeLimitsOfHandles(t *testing.T) {
	bubble(t, "a silent store", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{NoBreaker: true})
		h, g := mustDetach(t, c, time.Hour), mustLock(t, c, "b")
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		last := time.Now()
		failsAfter := func(seconds float64, err error) {
			t.Helper()
			require.ErrorIs(t, err, ErrUnavailable)
			assert.InDelta(t, seconds, time.Since(last).Seconds(), 0.1)
			last = time.Now()
		}
		_, err := c.Detach(g, time.Hour)
		failsAfter(6, err)
		failsAfter(5, c.Extend(t.Context(), h))
		failsAfter(5, c.Release(t.Context(), h))
		_, err = c.Borrow(t.Context(), h, WithWait(time.Second))
		failsAfter(2, err)
	})
	for op := range handleCalls(nil) {
		bubble(t, op+" works with a latency of two seconds", func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(faultstore.Fault{Ops: faultstore.All, Delay: 2 * time.Second})
			c := r.client(Config{})
			require.NoError(t, handleCalls(c)[op](t.Context(), mustDetach(t, c, time.Hour)))
			time.Sleep(time.Minute)
		})
	}
}

func TestAnOpenBreakerLetsLocksGoToHandles(t *testing.T) {
	bubble(t, "Unlock and Detach", func(t *testing.T) {
		r := newRig(t)
		st, err := breaker.New(r.faults, breaker.Config{OpenFor: time.Minute})
		require.NoError(t, err)
		c := r.on(st, Config{NoBreaker: true})
		borrowed, plain := mustBorrow(t, c, mustDetach(t, c, time.Hour)), mustLock(t, c, "b")
		r.outage(errDown)
		_, err = c.Lock(t.Context(), "c", WithWait(5*time.Second))
		require.ErrorIs(t, err, ErrUnavailable)
		r.faults.Clear()
		_, err = st.Acquire(t.Context(), store.Claim{Name: "c", Owner: "x/1", TTL: time.Second})
		require.ErrorIs(t, err, breaker.ErrOpen)
		require.NoError(t, borrowed.Unlock())
		_, err = c.Detach(plain, time.Hour)
		require.NoError(t, err)
	})
}

func TestTheBreakerIgnoresWitnesses(t *testing.T) {
	bubble(t, "a wrapper that rejects them does not open it", func(t *testing.T) {
		c := newRig(t).detour(detour{acquire: func(claim store.Claim) error {
			if claim.Name != "a" {
				return errors.New("not a name of this service")
			}
			return nil
		}})
		h := mustDetach(t, c, time.Hour)
		require.NoError(t, c.Release(t.Context(), h))
		began := time.Now()
		for range 20 {
			time.Sleep(100 * time.Millisecond) // Only failures that span some time open the breaker.
			require.ErrorIs(t, c.Release(t.Context(), h), ErrLost)
		}
		g, err := c.TryLock(t.Context(), "a")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
		assert.Equal(t, 2*time.Second, time.Since(began), "calls have waited for the breaker")
	})
	bubble(t, "Extend and Release work while it is open", func(t *testing.T) {
		r := newRig(t)
		st, err := breaker.New(r.faults, breaker.Config{OpenFor: time.Minute})
		require.NoError(t, err)
		c := r.on(st, Config{NoBreaker: true})
		h := mustDetach(t, c, time.Hour)
		g := mustBorrow(t, c, h)
		r.outage(errDown)
		_, err = c.Lock(t.Context(), "c", WithWait(5*time.Second))
		require.ErrorIs(t, err, ErrUnavailable)
		r.faults.Clear()
		assert.NoError(t, c.Extend(t.Context(), h))
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Release(t.Context(), h))
		require.ErrorIs(t, c.Release(t.Context(), h), ErrLost)
		_, err = st.Acquire(t.Context(), store.Claim{Name: "c", Owner: "witness/1", TTL: time.Second})
		require.ErrorIs(t, err, breaker.ErrOpen)
	})
}
