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
)

// requireSpaced requires that checks of one replica for one lock are at least 50 ms apart.
func requireSpaced(t *testing.T, checks []seenCheck) {
	t.Helper()
	for i := 1; i < len(checks); i++ {
		require.GreaterOrEqual(t, checks[i].at-checks[i-1].at, 50*time.Millisecond)
	}
}

// TestConfirmedGrants checks acquisitions on a store with replicas.
func TestConfirmedGrants(t *testing.T) {
	bubble(t, "a failover loses the acquired row, without confirmation", func(t *testing.T) {
		r := newPairRig(t)
		r.set(func() { r.lag = time.Minute })
		a := r.on(unconfirming{r.pair}, Config{})
		g := mustLock(t, a, "job")
		r.sleepUntil(time.Second)
		r.promote()
		h := mustLock(t, r.on(r.mem, Config{}), "job")
		end := r.doneAt(g.Context())
		require.LessOrEqual(t, end, 11*time.Second, "the overlap is at most 1.1 R, as documented")
		require.ErrorIs(t, g.Err(), ErrLost)
		require.NoError(t, h.Err())
		require.Equal(t, h.Owner(), r.owner("job"), "the renewal did not create the old row again")
		require.NoError(t, h.Unlock())
	})
}

func TestGrantsWaitForTheReplica(t *testing.T) {
	bubble(t, "the replica never confirms: TryLock", func(t *testing.T) {
		r := newPairRig(t)
		r.set(r.freeze)
		a := r.client(Config{ConfirmTimeout: 2 * time.Second})
		_, err := a.TryLock(t.Context(), "job")
		assert.InDelta(t, 2*time.Second, r.at(), float64(100*time.Millisecond))
		require.ErrorIs(t, err, ErrNotConfirmed)
		require.ErrorIs(t, err, ErrUnavailable)
		require.NotErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, ErrUnclear)
		synctest.Wait()
		_, found := r.row("job")
		require.False(t, found, "the row is gone")
		checks := r.checked()
		requireSpaced(t, checks)
		assert.Greater(t, len(checks), 8)
		assert.LessOrEqual(t, len(checks), 40)
		require.NoError(t, mustLock(t, r.healthy(Config{}), "job").Unlock(), "another client can get the lock at once")
		time.Sleep(time.Minute)
		require.Zero(t, r.faults.Calls(faultstore.Renew), "no renewals are left")
		require.Len(t, r.checked(), len(checks))
	})
	bubble(t, "the replica never confirms: Lock", func(t *testing.T) {
		r := newPairRig(t)
		r.set(r.freeze)
		a := r.client(Config{ConfirmTimeout: 2 * time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := a.Lock(ctx, "job")
		assert.InDelta(t, 10*time.Second, r.at(), float64(100*time.Millisecond))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, ErrNotConfirmed)
		require.Greater(t, r.faults.Claims(faultstore.Acquire, "job"), 3, "Lock tries again")
		time.Sleep(time.Second)
		_, found := r.row("job")
		require.False(t, found)
		requireSpaced(t, r.checked())
	})
	bubble(t, "the replica comes back while Lock waits", func(t *testing.T) {
		r := newPairRig(t)
		r.set(r.freeze)
		a := r.client(Config{ConfirmTimeout: 2 * time.Second})
		time.AfterFunc(3*time.Second, func() { r.set(r.follow) })
		g := mustLock(t, a, "job")
		require.Less(t, r.at(), 3500*time.Millisecond)
		require.NoError(t, g.Unlock())
	})
	bubble(t, "the replica shows a later expiry", func(t *testing.T) {
		r := newPairRig(t)
		r.set(r.freeze)
		a := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, After: func() {
			r.set(func() {
				row, _ := r.mem.Get(t.Context(), "job")
				row.Expires = row.Expires.Add(10 * time.Second)
				r.foreign["job"] = row
			})
		}})
		g := mustLock(t, a, "job", WithWait(time.Minute))
		require.Equal(t, 1, r.faults.Hits())
		require.Len(t, r.checked(), 1)
		require.Equal(t, 27*time.Second, g.Remaining(), "the trust window counts from the request, not from the replica's expiry")
		require.NoError(t, g.Unlock())
	})
	bubble(t, "an older expiry of the same owner does not confirm", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, After: func() {
			r.set(func() {
				row, _ := r.mem.Get(t.Context(), "job")
				row.Expires = row.Expires.Add(-100 * time.Nanosecond)
				r.foreign["job"] = row
			})
		}})
		_, err := a.TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrNotConfirmed)
	})
}

func TestInterruptedConfirmation(t *testing.T) {
	bubble(t, "canceled while checking", func(t *testing.T) {
		for _, hang := range []bool{false, true} {
			r := newPairRig(t)
			r.set(func() {
				r.freeze()
				if hang {
					r.hang()
				}
			})
			a := r.client(Config{TTL: time.Minute, ConfirmTimeout: 30 * time.Second})
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			_, err := a.Lock(ctx, "job")
			cancel()
			require.LessOrEqual(t, r.at(), 300*time.Millisecond)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, ErrNotConfirmed)
			time.Sleep(time.Second)
			_, found := r.row("job")
			require.False(t, found, "the row is deleted even though the context is canceled")
		}
	})
	bubble(t, "the wait, the parent or the client ends while checking", func(t *testing.T) {
		r := newPairRig(t)
		r.set(r.freeze)
		a := r.client(Config{})
		_, err := a.Lock(t.Context(), "job", WithWait(200*time.Millisecond))
		require.ErrorIs(t, err, ErrNotConfirmed)
		require.NotErrorIs(t, err, context.Canceled)
		require.Equal(t, 1200*time.Millisecond, r.at(), "Lock waits a second longer for a grant")
		began := r.at()
		parent, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err = a.Lock(t.Context(), "job", WithParent(parent))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.LessOrEqual(t, r.at()-began, 300*time.Millisecond)
		began = r.at()
		time.AfterFunc(200*time.Millisecond, func() { assert.NoError(t, a.Close(t.Context())) })
		_, err = a.Lock(t.Context(), "job")
		require.ErrorIs(t, err, ErrClosed)
		require.LessOrEqual(t, r.at()-began, 300*time.Millisecond)
		synctest.Wait()
		_, found := r.row("job")
		require.False(t, found)
	})
	for name, wrong := range map[string]func(r *pairRig){
		"refuses":      func(r *pairRig) { r.refuse = downError(errors.New("replica two: connection refused")) },
		"has no table": func(r *pairRig) { r.refuse = &store.MisconfiguredError{Remedy: "replica two: create the table"} },
		"hangs":        func(r *pairRig) { r.hang() },
		"has another owner's row": func(r *pairRig) {
			r.foreign["job"] = store.Lease{Name: "job", Owner: "other/1", Expires: time.Now().Add(time.Hour)}
		},
	} {
		bubble(t, "the replica "+name, func(t *testing.T) {
			r := newPairRig(t)
			r.set(func() { wrong(r) })
			var events eventLog
			a := r.client(Config{Hooks: events.hooks()})
			lock, class := a.TryLock, ErrUnavailable
			if name == "has no table" { // waiting would not help
				lock, class = a.Lock, ErrMisconfigured
			}
			_, err := lock(t.Context(), "job")
			require.ErrorIs(t, err, ErrNotConfirmed)
			for _, other := range []error{ErrHeld, ErrLost, ErrUnavailable, ErrInvalid, ErrMisconfigured, store.ErrNotFound} {
				require.Equal(t, errors.Is(class, other), errors.Is(err, other), other)
			}
			if r.refuse != nil {
				require.ErrorContains(t, err, "replica two")
			}
			require.LessOrEqual(t, r.at(), 15300*time.Millisecond)
			synctest.Wait()
			_, found := r.row("job")
			require.False(t, found)
			require.Zero(t, events.count(evAcquired))
			require.Equal(t, 1, events.count(evRefused))
			require.Zero(t, a.Health(t.Context()).Breaker.Failures, "the primary has not failed")
		})
	}
}

func TestConfirmationTiming(t *testing.T) {
	bubble(t, "TryLock waits for the last check of the replicas, so its error has a stable class", func(t *testing.T) {
		r := newPairRig(t)
		r.set(func() { r.refuse = &store.MisconfiguredError{Remedy: "replica two: create the table"} })
		a := r.client(Config{})
		for range 20 { // timers that are due together fire in any order
			_, err := a.TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrMisconfigured)
			synctest.Wait()
		}
	})
	bubble(t, "a grant that comes later than ConfirmTimeout is given back", func(t *testing.T) {
		r := newPairRig(t)
		a := r.client(Config{ConfirmTimeout: time.Second})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Delay: 1200 * time.Millisecond})
		_, err := a.TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrNotConfirmed)
		require.Empty(t, r.checked())
		g := mustLock(t, a, "job")
		require.Len(t, r.checked(), 1)
		require.NoError(t, g.Unlock())
	})
	bubble(t, "a tiny ConfirmTimeout is enough if the replicas are never behind", func(t *testing.T) {
		r := newPairRig(t)
		g, err := r.client(Config{ConfirmTimeout: time.Millisecond}).TryLock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
	})
	bubble(t, "the trust window counts from the request, even if the replicas take long", func(t *testing.T) {
		r := newPairRig(t)
		r.set(func() { r.lag = 1200 * time.Millisecond })
		g := mustLock(t, r.client(three()), "job")
		require.InDelta(t, 1200*time.Millisecond, r.at(), float64(160*time.Millisecond))
		require.Equal(t, threeTrust-r.at(), g.Remaining())
		require.NoError(t, g.Unlock())
	})
}

// unconfirming hides the optional interfaces of a store.
type unconfirming struct{ store.Store }
