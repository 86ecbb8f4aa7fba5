package scenario_test

import (
	"errors"
	"fmt"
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

// requireRowGone requires that the name "job" has no row.
func requireRowGone(r *rig) {
	r.t.Helper()
	_, found := r.row("job")
	require.False(r.t, found)
}

// lockAndBreak acquires the lock "job", and then breaks it as an operator would.
func lockAndBreak(r *rig, c *Client, opts ...Option) *Guard {
	r.t.Helper()
	g := mustLock(r.t, c, "job", opts...)
	_, err := r.mem.Break(r.t.Context(), "job", g.Owner())
	require.NoError(r.t, err)
	return g
}

// failOneRelease returns a fault that makes the next Release fail.
func failOneRelease() faultstore.Fault {
	return faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: downError(errDown)}
}

// TestRepeatedRelease checks that a row whose work has ended is deleted when the store is back. Otherwise the name
// would stay locked until the row expires, which can take hours with a minimum hold.
func TestRepeatedRelease(t *testing.T) {
	bubble(t, "Close makes one last attempt", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job", WithTTL(time.Hour))
		r.outage(errDown)
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		r.faults.Clear()
		require.NoError(t, c.Close(t.Context()))
		requireRowGone(r)
	})

	bubble(t, "… also for a lost lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Lose: unclearError(errDown)}) // the renewals extend the row
		r.faults.Add(failOneRelease())
		<-g.Context().Done()
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.NoError(t, c.Close(t.Context()))
		requireRowGone(r)
	})

	bubble(t, "the row of a broken lease, after an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := lockAndBreak(r, c, WithMinHold(time.Hour))
		r.outage(errDown)
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		r.faults.Clear()
		time.Sleep(time.Minute)
		requireRowGone(r)
	})

	bubble(t, "the first deletion of the broken row fails", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := lockAndBreak(r, c, WithTTL(time.Hour))
		second := failOneRelease()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, After: func() { r.faults.Add(second) }})
		require.ErrorIs(t, g.Unlock(), ErrLost)
		time.Sleep(time.Minute)
		require.Equal(t, 3, r.faults.Calls(faultstore.Release))
		requireRowGone(r)
	})
}

func TestReleaseOfALateGrant(t *testing.T) {
	bubble(t, "a late grant with a minimum hold, after an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		_, err := c.TryLock(t.Context(), "job", WithMinHold(time.Hour))
		require.ErrorIs(t, err, ErrUnavailable)
		time.Sleep(time.Second)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: downError(errDown)})
		r.faults.Free()
		time.Sleep(12 * time.Second)
		_, found := r.row("job")
		require.True(t, found)
		r.faults.Clear()
		time.Sleep(time.Minute)
		requireRowGone(r)
	})

	bubble(t, "Close waits until a late grant is deleted", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		_, err := c.TryLock(t.Context(), "job", WithMinHold(time.Hour))
		require.ErrorIs(t, err, ErrUnavailable)
		synctest.Wait()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: 50 * time.Millisecond})
		r.faults.Free()
		synctest.Wait()
		require.NoError(t, c.Close(t.Context()))
		requireRowGone(r)
	})

	bubble(t, "a late grant after the break of the lease", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 6 * time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		g := lockAndBreak(r, c, WithMinHold(time.Hour), WithWait(20*time.Second))
		require.Equal(t, 2, r.faults.Calls(faultstore.Acquire), "with one owner ID")
		require.ErrorIs(t, g.Unlock(), ErrLost)
		requireRowGone(r)
		r.faults.Free()
		time.Sleep(time.Second)
		requireRowGone(r)
	})
}

func TestReleaseRetries(t *testing.T) {
	bubble(t, "a release that the store refuses is reported, and retried", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job", WithTTL(time.Hour))
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: &store.MisconfiguredError{Remedy: "grant DELETE"}})
		require.ErrorIs(t, g.Unlock(), ErrMisconfigured)
		require.ErrorContains(t, c.Close(t.Context()), "grant DELETE")

		c = r.client(Config{})
		g = mustLock(t, c, "other", WithTTL(time.Hour))
		require.ErrorIs(t, g.Unlock(), ErrMisconfigured)
		r.faults.Clear()
		time.Sleep(time.Minute)
		_, found := r.row("other")
		require.False(t, found)
	})

	bubble(t, "one request at a time while the store is down", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 10 * time.Minute})
		var guards []*Guard
		for i := range 100 {
			guards = append(guards, mustLock(t, c, fmt.Sprint(i)))
		}
		r.outage(errDown)
		var all sync.WaitGroup
		for _, g := range guards {
			all.Go(func() { assert.ErrorIs(t, g.Unlock(), ErrUnavailable) })
		}
		all.Wait()
		calls := r.faults.Calls(faultstore.Release)
		time.Sleep(time.Minute)
		require.LessOrEqual(t, r.faults.Calls(faultstore.Release)-calls, 10)
		r.faults.Clear()
		time.Sleep(time.Minute)
		for range r.mem.List(t.Context(), "") {
			require.Fail(t, "a row is left")
		}
	})
}

func TestReleaseIsRepeatedAfterAWrongConfiguration(t *testing.T) {
	for name, leaveRow := range map[string]func(*rig, *Client){
		"a lost lock": func(r *rig, c *Client) {
			g := mustLock(r.t, c, "job")
			r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: downError(errDown)})
			<-g.Context().Done()
			require.ErrorIs(r.t, g.Unlock(), ErrLost)
		},
		"a Lock whose response was lost": func(r *rig, c *Client) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Lose: unclearError(errDown)})
			_, err := c.TryLock(r.t.Context(), "job")
			require.ErrorIs(r.t, err, ErrUnavailable)
		},
		"a Lock whose response never comes": func(r *rig, c *Client) {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangAfter: true})
			_, err := c.TryLock(r.t.Context(), "job")
			require.ErrorIs(r.t, err, ErrUnavailable)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: &store.MisconfiguredError{Remedy: "grant DELETE"}})
			leaveRow(r, r.client(Config{TTL: time.Minute}))
			time.Sleep(3 * time.Second)
			_, found := r.row("job")
			require.False(t, found)
			require.Equal(t, 2, r.faults.Calls(faultstore.Release))
		})
	}
}

func TestBreakBeforeUnlock(t *testing.T) {
	bubble(t, "Unlock of a broken lock is a loss, even if a release had an unknown outcome", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		_, err := r.mem.Break(t.Context(), "job", g.Owner())
		require.NoError(t, err)
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Fail: unclearError(errors.New("reset"))})
		require.ErrorIs(t, g.Unlock(), ErrLost)
	})
}
