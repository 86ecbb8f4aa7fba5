package ownership_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

const limit = time.Second

// rig is a tracker on a store with faults.
type rig struct {
	*testing.T
	*ownership.Tracker
	mem    *memory.Store
	faults *faultstore.Store
	start  time.Time
}

func bubble(t *testing.T, name string, f func(r *rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			r := &rig{T: t, mem: mem, faults: faultstore.Wrap(mem), start: time.Now()}
			claim := store.Claim{Name: "job", Owner: "me/1", TTL: 10 * time.Second}
			r.Tracker = ownership.New(call.New(r.faults), clock.System(), claim, limit)
			r.UsefulFor = 5 * time.Second
			r.Late = func() { assert.NoError(t, r.CleanUp(t.Context(), limit)) }
			defer synctest.Wait()
			defer r.faults.Free()
			f(r)
		})
	})
}

func (r *rig) acquire() (sent time.Duration, err error) {
	a := r.Acquire(r.Context(), false, 0)
	return a.Sent.Time().Sub(r.start), a.Err
}

func (r *rig) at() time.Duration { return time.Since(r.start) }

func (r *rig) rows() (n int) {
	if _, err := r.mem.Get(r.Context(), "job"); err == nil {
		n++
	}
	return n
}

// TestSlowStore checks responses that take longer than the timeout of a call.
func TestSlowStore(t *testing.T) {
	slow := faultstore.Fault{Ops: faultstore.Acquire, Delay: 2500 * time.Millisecond}

	bubble(t, "a late grant is used, and trust counts from its own request", func(r *rig) {
		r.faults.Add(slow)
		time.Sleep(time.Second)
		for n := 1; ; n++ {
			sent, err := r.acquire()
			require.Equal(r, time.Second, sent)
			if err == nil {
				require.Equal(r, 3, n)
				break
			}
			require.ErrorIs(r, err, store.ErrUnavailable)
			require.ErrorIs(r, err, store.ErrUnclear)
		}
		require.Equal(r, 3500*time.Millisecond, r.at())
		require.Equal(r, 1, r.faults.Calls(faultstore.Acquire), "a slow store gets no additional requests")
		synctest.Wait()
		r.Hold()
		_, err := r.Release(time.Second, 0)
		require.NoError(r, err)
	})
	bubble(t, "a late refusal is used", func(r *rig) {
		_, err := r.mem.Acquire(r.Context(), store.Claim{Name: "job", Owner: "other/1", TTL: time.Minute})
		require.NoError(r, err)
		r.faults.Add(slow)
		for range 2 {
			_, err = r.acquire()
			require.ErrorIs(r, err, store.ErrUnavailable)
		}
		_, err = r.acquire()
		require.ErrorIs(r, err, store.ErrHeld)
		require.False(r, r.GiveUp(), "there is nothing to clean up")
	})
	bubble(t, "a late refusal of a claim that does not wait needs no cleanup", func(r *rig) {
		_, err := r.mem.Acquire(r.Context(), store.Claim{Name: "job", Owner: "other/1", TTL: time.Minute})
		require.NoError(r, err)
		r.faults.Add(slow)
		_, err = r.acquire()
		require.ErrorIs(r, err, store.ErrUnavailable)
		require.True(r, r.GiveUp())
		require.NoError(r, r.CleanUp(r.Context(), limit))
		time.Sleep(slow.Delay)
		require.Equal(r, 1, r.faults.Calls(faultstore.Release))
	})
	bubble(t, "when the grant would come too late, the store is asked again", func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		var sent time.Duration
		for err := errors.New(""); err != nil; {
			sent, err = r.acquire()
		}
		require.Equal(r, 5*time.Second, sent)
		require.Equal(r, 2, r.faults.Calls(faultstore.Acquire))
	})
	bubble(t, "the caller may leave", func(r *rig) {
		r.faults.Add(slow)
		_, err := r.acquire()
		require.ErrorIs(r, err, store.ErrUnavailable)
		ctx, cancel := context.WithTimeout(r.Context(), 100*time.Millisecond)
		defer cancel()
		err = r.Acquire(ctx, false, 0).Err
		require.ErrorIs(r, err, context.DeadlineExceeded)
		require.Equal(r, 1100*time.Millisecond, r.at())
		require.True(r, r.GiveUp())
		time.Sleep(time.Minute)
		require.Zero(r, r.rows(), "the row of the late grant is deleted")
	})
}

func TestRelease(t *testing.T) {
	bubble(t, "a late Acquire's clean-up never overtakes the guard's Release", func(r *rig) {
		r.UsefulFor = 0
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, HangBefore: true})
		_, err := r.acquire()
		require.ErrorIs(r, err, store.ErrUnclear)
		_, err = r.acquire()
		require.NoError(r, err)
		r.Hold()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Before: func() { time.Sleep(500 * time.Millisecond) }})
		time.AfterFunc(100*time.Millisecond, r.faults.Free) // while the Release is in flight
		_, err = r.Release(5*time.Second, 0)
		require.NoError(r, err, "not lost")
		synctest.Wait()
		require.Zero(r, r.rows())
	})
	bubble(t, "the error stays unclear if later attempts fail before they are sent", func(r *rig) {
		_, err := r.acquire()
		require.NoError(r, err)
		r.Hold()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Lose: &store.UnavailableError{Op: "release", Unclear: true, Err: errors.New("reset")}})
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: &store.UnavailableError{Op: "release", Err: errors.New("refused")}})
		_, err = r.Release(time.Second, 0)
		require.ErrorIs(r, err, store.ErrUnclear)
		require.EqualError(r, err, "store unavailable: release: refused (outcome unknown)")
	})
	bubble(t, "the response of a hung Release counts", func(r *rig) {
		_, err := r.acquire()
		require.NoError(r, err)
		r.Hold()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: 2500 * time.Millisecond})
		began := time.Now()
		_, err = r.Release(5*time.Second, 0)
		require.NoError(r, err)
		require.Less(r, time.Since(began), 2600*time.Millisecond)
		require.False(r, r.Owes())
		time.Sleep(time.Minute) // for the Releases that were sent meanwhile
		require.Zero(r, r.rows())
	})
	bubble(t, "Release also deletes the row that a Break has left", func(r *rig) {
		_, err := r.acquire()
		require.NoError(r, err)
		r.Hold()
		_, err = r.mem.Break(r.Context(), "job", "me/1")
		require.NoError(r, err)
		holder, err := r.Release(time.Second, 0)
		require.ErrorIs(r, err, store.ErrLost)
		require.Equal(r, store.BrokenOwner("me/1"), holder)
		require.Zero(r, r.rows())
	})
	bubble(t, "a next-waiter row is released too", func(r *rig) {
		_, err := r.mem.Acquire(r.Context(), store.Claim{Name: "job", Owner: "other/1", TTL: time.Minute})
		require.NoError(r, err)
		err = r.Acquire(r.Context(), true, time.Second).Err
		held, ok := errors.AsType[*store.HeldError](err)
		require.True(r, ok)
		require.True(r, held.Next)
		require.True(r, r.GiveUp())
		require.NoError(r, r.CleanUp(r.Context(), time.Second))
		assert.Equal(r, 2, r.faults.Claims(faultstore.Release, "job")+r.faults.Claims(faultstore.Release, store.Place("job")))
		require.False(r, r.Doubtful())
	})
	bubble(t, "if the row is gone after an unclear attempt, the release succeeded, unless trust was over", func(r *rig) {
		for _, trusted := range []bool{true, false} {
			r.Tracker = ownership.New(call.New(r.faults), clock.System(), store.Claim{Name: "job", Owner: store.NewOwner("me"), TTL: 10 * time.Second}, limit)
			_, err := r.acquire()
			require.NoError(r, err)
			r.Hold()
			if !trusted {
				r.Lose()
			}
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Times: 1, Lose: &store.UnavailableError{Unclear: true, Err: errors.New("reset")}})
			_, err = r.Release(time.Second, 0)
			assert.Equal(r, trusted, err == nil, err)
		}
	})
}
