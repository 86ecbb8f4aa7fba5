package scenario_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
)

// TestOrphans checks that the client deletes rows that an Acquire wrote after the client stopped waiting for its
// response (the unknown-outcome and no-orphan-row rules).
func TestOrphans(t *testing.T) {
	bubble(t, "an acquire that executes after its cleanup is cleaned up when it returns", func(t *testing.T) {
		r := newRig(t)
		long := Config{TTL: time.Minute}
		a := r.client(long)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true}) // before it is executed
		_, err := via(t, a).Lock(t.Context(), "job", WithWait(time.Second))
		require.ErrorIs(t, err, ErrUnavailable)
		time.Sleep(10 * time.Second)
		_, found := r.row("job")
		require.False(t, found)
		r.faults.Clear()
		r.faults.Free() // now it executes, and writes the row
		synctest.Wait()
		_, found = r.row("job")
		require.False(t, found)
		require.Equal(t, 2, r.faults.Calls(faultstore.Release), "once now, once when the abandoned call returned")
	})

	bubble(t, "a retry recognizes its own row", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Lose: unclearError(errDown)})
		g := mustLock(t, c, "job")
		require.Less(t, r.at(), 2*time.Second)
		sent := r.at()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, HangBefore: true})
		require.Equal(t, sent+27*time.Second, r.doneAt(g.Context()), "the trust window counts from the request known to have succeeded")
	})

	bubble(t, "an acquire that executes after the Unlock of its own owner ID is cleaned up when it returns", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 6 * time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		g := mustLock(t, c, "job") // with a second attempt and the same owner ID
		require.Equal(t, 2, r.faults.Calls(faultstore.Acquire))
		require.NoError(t, g.Unlock())
		r.faults.Free()
		synctest.Wait()
		_, found := r.row("job")
		require.False(t, found)
		require.Equal(t, 2, r.faults.Calls(faultstore.Release))
	})
}

func TestOrphansOfAbandonedLocks(t *testing.T) {
	bubble(t, "after a lost response and a refusal, an abandoned Lock still cleans up", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Fail: unclearError(errDown)}) // not applied, but the client cannot know
		other := mustLock(t, r.healthy(three()), "job")
		_, err := via(t, c).Lock(t.Context(), "job", WithWait(time.Second))
		require.ErrorIs(t, err, ErrHeld)
		synctest.Wait()
		require.Equal(t, 1, r.faults.Calls(faultstore.Release))
		require.NoError(t, other.Unlock())
	})

	bubble(t, "the row of an abandoned Lock does not block the next waiter", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangAfter: true})
		first := make(chan error, 1)
		go func() {
			_, err := via(t, c).Lock(t.Context(), "job", WithWait(100*time.Millisecond))
			first <- err
		}()
		synctest.Wait()
		second := make(chan *Guard, 1)
		go func() { second <- assertLock(t, c, "job") }()
		synctest.Wait()
		r.faults.Clear()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Before: func() { time.Sleep(50 * time.Millisecond) }})
		require.ErrorIs(t, <-first, ErrUnavailable)
		g := <-second
		require.Less(t, r.at(), 2*time.Second, "soon after the caller has left, the hanging request is replaced")
		if !onSets(t) { // a set goes on asking during the cleanup
			require.Equal(t, 2, r.faults.Calls(faultstore.Acquire), "no refusal because of this client's own row")
		}
		r.faults.Free()
		require.NoError(t, g.Unlock())
	})

	bubble(t, "a refusal that names one of our own orphans repeats the cleanup", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second, NoBreaker: true})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: downError(errDown)})
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		r.faults.Clear()
		h, err := via(t, c).TryLock(t.Context(), "job")
		require.NoError(t, err, "earlier than the expiry")
		require.NoError(t, h.Unlock())
	})
}

func TestOrphansOfReleasesAndLosses(t *testing.T) {
	bubble(t, "a release without a response is retried until the row is gone", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 30 * time.Second})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 3, HangBefore: true})
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		next := mustLock(t, r.healthy(three()), "job")
		require.Less(t, r.at(), 10*time.Second, "not only at the expiry")
		time.Sleep(time.Minute)
		require.NoError(t, next.Err())
		require.Equal(t, 4, r.faults.Calls(faultstore.Release))
		require.NoError(t, next.Unlock())
	})

	bubble(t, "… or has expired, or the client is closed", func(t *testing.T) {
		for _, closed := range []bool{false, true} {
			r := newRig(t)
			c := r.client(three())
			g := mustLock(t, c, "job")
			r.outage(errDown)
			require.ErrorIs(t, g.Unlock(), ErrUnavailable)
			if closed {
				require.ErrorContains(t, c.Close(t.Context()), `"job": the release is not confirmed`)
			} else {
				time.Sleep(2 * three().TTL)
			}
			calls := r.faults.Calls(faultstore.Release)
			time.Sleep(time.Minute)
			require.Equal(t, calls, r.faults.Calls(faultstore.Release))
		}
	})
}

func TestBreakOfAWaiter(t *testing.T) {
	bubble(t, "an owner ID that an operator has broken is not used again", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		var broken string
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Lose: unclearError(errDown), After: func() {
			broken = r.owner("job")
			_, err := r.mem.Break(t.Context(), "job", broken)
			assert.NoError(t, err)
		}})
		g := mustLock(t, c, "job")
		require.Less(t, r.at(), 100*time.Millisecond, "the broken row is deleted, since no work depends on it")
		require.NotEqual(t, broken, g.Owner())
		require.NoError(t, g.Unlock())
	})
}
