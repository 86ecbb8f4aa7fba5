package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// TestCallsThatNeverReturn checks a store that works again, while earlier calls of the driver hang forever.
func TestCallsThatNeverReturn(t *testing.T) {
	stuck := func(t *testing.T, ops faultstore.Op, c *Client, r *rig, f func(n int)) {
		t.Helper()
		r.faults.Add(faultstore.Fault{Ops: ops, HangBefore: true})
		var wg sync.WaitGroup
		for n := range 3 * call.MaxHung {
			wg.Go(func() { f(n) })
		}
		wg.Wait()
		require.Greater(t, r.faults.Blocked(), call.MaxHung)
		r.faults.Clear()
	}
	bubble(t, "locks are granted again", func(t *testing.T) {
		r := newRig(t)
		cfg := three()
		cfg.NoBreaker = true
		c := r.client(cfg)
		stuck(t, faultstore.Acquire, c, r, func(n int) {
			_, err := via(t, c).TryLock(t.Context(), nth(n))
			assert.ErrorIs(t, err, ErrUnavailable)
		})
		began := r.at()
		g := mustLock(t, c, "job")
		require.LessOrEqual(t, r.at()-began, 10*time.Second)
		require.NoError(t, g.Unlock())
		began = r.at()
		for range 100 {
			require.NoError(t, mustLock(t, c, "job").Unlock())
		}
		require.Zero(t, r.at()-began, "later locks are not delayed")
	})
	bubble(t, "Health asks the store", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		stuck(t, faultstore.Release, c, r, func(int) {
			for range 10 {
				assert.ErrorIs(t, c.Health(t.Context()).Store, ErrUnavailable)
			}
		})
		require.NoError(t, c.Health(t.Context()).Store)
	})
	bubble(t, "hanging releases cost no held lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		kept := mustLock(t, c, "kept")
		var guards []*Guard
		for n := range 3 * call.MaxHung {
			guards = append(guards, mustLock(t, c, nth(n)))
		}
		stuck(t, faultstore.Release, c, r, func(n int) { assert.ErrorIs(t, guards[n].Unlock(), ErrUnavailable) })
		time.Sleep(10 * time.Minute)
		require.NoError(t, kept.Err())
		require.NoError(t, kept.Unlock())
	})
}

// TestHangingStore uses a store whose calls all block forever and ignore their contexts.
func TestHangingStore(t *testing.T) {
	bubble(t, "all calls return within their timeout", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})

		began := r.at()
		_, err := via(t, c).TryLock(t.Context(), "other")
		require.ErrorIs(t, err, ErrUnavailable)
		require.LessOrEqual(t, r.at()-began, 900*time.Millisecond, "one attempt: (L − M)/3")

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		began = r.at()
		_, err = via(t, c).Lock(ctx, "third")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.LessOrEqual(t, r.at()-began, 550*time.Millisecond)

		began = r.at()
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		require.LessOrEqual(t, r.at()-began, 2700*time.Millisecond)

		began = r.at()
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, c.Close(ctx))
		require.LessOrEqual(t, r.at()-began, time.Second)
	})

	bubble(t, "the number of hanging calls grows slowly", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		var guards []*Guard
		for n := range 100 {
			guards = append(guards, mustLock(t, c, nth(n)))
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		var wg sync.WaitGroup
		for n := range 5 {
			wg.Go(func() { _, _ = via(t, c).Lock(t.Context(), nth(1000+n), WithWait(10*time.Minute)) })
		}
		time.Sleep(time.Minute)
		stuck := r.faults.Blocked()
		require.LessOrEqual(t, stuck, 2*(16+5)+10)
		time.Sleep(8 * time.Minute)
		require.LessOrEqual(t, r.faults.Blocked(), stuck+2*8, "one more per minute and kind")
		for _, g := range guards {
			require.ErrorIs(t, g.Err(), ErrLost)
		}
		wg.Wait()
	})

	bubble(t, "an Unlock that cannot be confirmed", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{TTL: 10 * time.Second})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.All, HangBefore: true})
		done := make(chan error, 1)
		go func() { done <- g.Unlock() }()
		synctest.Wait()
		require.ErrorIs(t, context.Cause(g.Context()), ErrUnlocked, "the context ends at the start of Unlock")
		err := <-done
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, ErrUnclear)
		require.LessOrEqual(t, r.at(), 5*time.Second+250*time.Millisecond)
		time.Sleep(time.Minute)
		require.Zero(t, r.faults.Calls(faultstore.Renew), "no renewals afterwards")
	})

	bubble(t, "configuration errors are returned at once, and the next call tries again", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: &store.MisconfiguredError{Remedy: "create the table with EnsureSchema", Err: errors.New("208")}})
		_, err := via(t, c).Lock(t.Context(), "job")
		require.ErrorIs(t, err, ErrMisconfigured)
		require.NotErrorIs(t, err, ErrHeld)
		require.Contains(t, err.Error(), "create the table")
		require.Zero(t, r.at())
		r.faults.Clear()
		g := mustLock(t, c, "job")
		require.NoError(t, g.Unlock())
	})

	bubble(t, "Lock waits for the end of an outage", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		r.outage(errDown)
		time.AfterFunc(20*time.Second, r.faults.Clear)
		g := mustLock(t, c, "job")
		require.LessOrEqual(t, r.at(), 22*time.Second)
		require.NoError(t, g.Unlock())
	})
}

// TestHungCleanupsDoNotBlockRenewals checks that acquisitions and their cleanups never cause the loss of a held lock
// (the held-locks-first rule).
func TestHungCleanupsDoNotBlockRenewals(t *testing.T) {
	bubble(t, "twenty acquisitions and their cleanups hang", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		g := mustLock(t, c, "good")
		for i := range 20 {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire | faultstore.Release, Name: fmt.Sprint("x", i), HangBefore: true})
		}
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				_, err := via(t, c).Lock(t.Context(), fmt.Sprint("x", i), WithWait(time.Second))
				assert.ErrorIs(t, err, ErrUnavailable)
			})
		}
		wg.Wait()
		time.Sleep(20 * time.Second)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
}

// TestDeadConnections checks that a lock survives two dead connections if the store works (the retry-renewals rule).
func TestDeadConnections(t *testing.T) {
	bubble(t, "two renewals hang forever, and later ones get a response", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		g := mustLock(t, c, "job")
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Times: 2, HangBefore: true})
		time.Sleep(time.Minute)
		require.NoError(t, g.Err())
		require.NoError(t, g.Unlock())
	})
}
