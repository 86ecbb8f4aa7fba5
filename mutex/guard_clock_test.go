package mutex

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
)

// clocks is a clock that a test can change independently of the bubble's time.
type clocks struct {
	mu              sync.Mutex
	suspended, step time.Duration
}

func (c *clocks) now() clock.Instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Duration(time.Now().UnixNano())
	return clock.Instant{Mono: now, Suspended: c.suspended, Wall: now + c.suspended + c.step}
}

func (c *clocks) move(suspend, step time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspended += suspend
	c.step += step
}

func TestTrustWhenClocksMove(t *testing.T) {
	bubble(t, "the machine was suspended", func(t *testing.T) {
		r := newRig(t)
		clk := &clocks{}
		c, err := newClient(r.faults, Config{TTL: 30 * time.Second}, clk.now)
		require.NoError(t, err)
		g := mustLock(t, c, "pause")
		clk.move(time.Minute, 0)
		require.Equal(t, 250*time.Millisecond, r.doneAt(g.Context()), "the watcher checks every 250 ms")
		var lost *LostError
		require.ErrorAs(t, g.Err(), &lost)
		require.Equal(t, Suspended, lost.Reason)
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.NoError(t, c.Close(t.Context()))
	})

	bubble(t, "Err and the context agree even before the watcher's next check", func(t *testing.T) {
		r := newRig(t)
		clk := &clocks{}
		c, err := newClient(r.faults, three(), clk.now)
		require.NoError(t, err)
		g := mustLock(t, c, "pause")
		clk.move(time.Minute, 0)
		require.NoError(t, g.Context().Err())
		require.ErrorIs(t, g.Err(), ErrLost)
		require.Zero(t, g.Remaining())
		require.Error(t, g.Context().Err())
		_ = g.Unlock()
		require.NoError(t, c.Close(t.Context()))
	})

	bubble(t, "the wall clock is set back, then forward", func(t *testing.T) {
		r := newRig(t)
		clk := &clocks{}
		c, err := newClient(r.faults, three(), clk.now)
		require.NoError(t, err)
		g := mustLock(t, c, "job")
		r.sleepUntil(1500 * time.Millisecond)
		clk.move(0, -time.Hour)
		renews := r.faults.Calls(faultstore.Renew)
		time.Sleep(10 * time.Second)
		require.NoError(t, g.Err())
		require.InDelta(t, 10, r.faults.Calls(faultstore.Renew)-renews, 2, "renewals continue at the same interval")
		clk.move(0, time.Hour)
		<-g.Context().Done()
		require.ErrorIs(t, g.Err(), ErrLost, "as documented, a forward step may cost a lock")
		_ = g.Unlock()
		require.NoError(t, c.Close(t.Context()))
	})

	bubble(t, "only the store's clock decides", func(t *testing.T) {
		r := newRig(t)
		slow, fast := &clocks{step: -3 * time.Minute}, &clocks{step: 3 * time.Minute}
		a, err := newClient(r.faults, Config{TTL: 30 * time.Second}, slow.now)
		require.NoError(t, err)
		b, err := newClient(r.mem, Config{TTL: 30 * time.Second}, fast.now)
		require.NoError(t, err)
		g := mustLock(t, a, "job")
		_, err = b.Lock(t.Context(), "job", WithWait(5*time.Minute))
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, g.Err())
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true}) // client a gets no responses any more
		row, _ := r.row("job")
		began := r.at()
		h := mustLock(t, b, "job")
		require.GreaterOrEqual(t, r.at()-began, row.Left)
		require.LessOrEqual(t, r.at()-began, row.Left+50*time.Millisecond)
		require.NoError(t, h.Unlock())
		r.faults.Free()
		r.faults.Clear()
		_ = g.Unlock()
		require.NoError(t, a.Close(t.Context()))
		require.NoError(t, b.Close(t.Context()))
	})

	bubble(t, "the store's clock jumps forward", func(t *testing.T) {
		r := newRig(t)
		a, b := r.client(Config{TTL: 30 * time.Second}), r.healthy(Config{TTL: 30 * time.Second})
		g := mustLock(t, a, "job")
		r.sleepUntil(5 * time.Second)
		r.mem.Step(40 * time.Second)
		h, err := b.TryLock(t.Context(), "job")
		require.NoError(t, err)
		require.LessOrEqual(t, r.doneAt(g.Context()), 11*time.Second, "at the next renewal")
		require.ErrorIs(t, g.Err(), ErrLost)
		require.NoError(t, h.Err())
		require.NoError(t, h.Unlock())
	})
}

func TestSuspensionDuringACall(t *testing.T) {
	bubble(t, "a late grant is given back", func(t *testing.T) {
		r := newRig(t)
		clk := &clocks{}
		c, err := newClient(r.faults, three(), clk.now)
		require.NoError(t, err)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, After: func() { clk.move(2*time.Second, 0) }}) // the machine is suspended before the response arrives
		_, err = c.TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorContains(t, err, "took 2s, too long for a TTL of 3s; with a store this slow use at least 8s")
		r.settle(c)
		_, found := r.row("job")
		require.False(t, found)
	})

	bubble(t, "the machine is suspended while checking", func(t *testing.T) {
		for _, slept := range []time.Duration{2 * time.Second, 18 * time.Second, time.Hour} {
			r := newRig(t)
			var ck clocks
			a, err := newClient(slowReplicas{r.mem, 100 * time.Millisecond}, Config{NoBreaker: true}, ck.now)
			require.NoError(t, err)
			time.AfterFunc(50*time.Millisecond, func() { ck.move(slept, 0) })
			g, err := a.TryLock(t.Context(), "job")
			if slept < 10*time.Second {
				require.NoError(t, err)
				require.Equal(t, 27*time.Second-slept-100*time.Millisecond, g.Remaining())
				require.NoError(t, g.Unlock())
			} else {
				require.ErrorIs(t, err, ErrUnavailable, "the grant was not renewed, and less than one renewal interval of the trust window is left")
			}
			require.NoError(t, a.Close(t.Context()))
			_, found := r.row("job")
			require.False(t, found)
		}
	})

	bubble(t, "the trust window ends while Unlock is called", func(t *testing.T) {
		r := newRig(t)
		clk := &clocks{}
		c, err := newClient(r.faults, three(), clk.now)
		require.NoError(t, err)
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: downError(errDown)})
		clk.move(threeTrust-time.Nanosecond, 0)
		require.NoError(t, g.Unlock(), "it is retried, as Unlock promises")
		_, found := r.row("job")
		require.False(t, found)
	})
}

func TestRowOfALostGuardIsNotReleasedUnderItsWork(t *testing.T) {
	for kind, lock := range nameAndSet {
		bubble(t, kind, func(t *testing.T) {
			r := newRig(t)
			clk := &clocks{}
			c, err := newClient(r.faults, Config{TTL: 30 * time.Second}, clk.now)
			require.NoError(t, err)
			g, err := lock(t.Context(), c)
			require.NoError(t, err)
			clk.move(time.Minute, 0) // lost because of the clocks, while the row is still valid
			c.mu.Lock()
			var ids []*ownership.Tracker
			for _, h := range c.held {
				ids = append(ids, h.tracker)
			}
			c.mu.Unlock()
			require.Len(t, ids, 1)
			<-g.Context().Done()
			synctest.Wait() // the context ends before the client's state changes
			require.False(t, ids[0].Wanted(), "the owner ID is never used again")
			_, err = lock(t.Context(), c, WithWait(5*time.Second))
			require.ErrorIs(t, err, ErrHeld, "the row stays, because the work may still run")
			require.ErrorIs(t, g.Unlock(), ErrLost)
			h, err := lock(t.Context(), c)
			require.NoError(t, err)
			require.Less(t, r.at(), 10*time.Second)
			require.NoError(t, h.Unlock())
			require.NoError(t, c.Close(t.Context()))
		})
	}
}
