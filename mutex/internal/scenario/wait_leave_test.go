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

func TestProcessThatGaveUpLeavesNoNextWaiterRow(t *testing.T) {
	nextInLine := func(r *rig) map[string]store.Lease {
		synctest.Wait()
		next, err := r.mem.NextInLine(r.t.Context(), []string{"job"})
		require.NoError(r.t, err)
		return next
	}

	bubble(t, "its last request did not wait", func(t *testing.T) {
		r := newRig(t)
		defer mustLock(t, r.healthy(Config{}), "job").Unlock()
		time.Sleep(time.Second)
		c := r.client(Config{})

		var first sync.WaitGroup
		first.Go(func() { assert.ErrorIs(t, byName("job")(t.Context(), c, WithWait(50*time.Millisecond)), ErrHeld) })
		time.Sleep(45 * time.Millisecond)
		require.NotEmpty(t, nextInLine(r))
		require.ErrorIs(t, byName("job")(t.Context(), c, WithWait(15*time.Millisecond)), ErrHeld)
		first.Wait()
		assert.Empty(t, nextInLine(r))
	})

	bubble(t, "a process that has lost the row to another sends no release", func(t *testing.T) {
		r := newRig(t)
		defer mustLock(t, r.healthy(Config{}), "job").Unlock()
		time.Sleep(time.Second)
		time.AfterFunc(time.Millisecond, func() {
			_, err := r.mem.Acquire(t.Context(), store.Claim{Name: "job", Owner: "early/1", TTL: time.Minute, Waits: true, Waited: time.Second})
			assert.ErrorIs(t, err, ErrHeld)
		})

		require.ErrorIs(t, byName("job")(t.Context(), r.client(Config{}), WithWait(500*time.Millisecond)), ErrHeld)
		assert.Equal(t, "early/1", nextInLine(r)["job"].Owner)
		assert.Zero(t, r.faults.Calls(faultstore.Release))
	})

	bubble(t, "the store could not renew the row", func(t *testing.T) {
		r := newRig(t)
		defer mustLock(t, r.healthy(Config{}), "job").Unlock()
		time.AfterFunc(time.Millisecond, func() {
			r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: &HeldError{Again: 100 * time.Millisecond}})
		})

		require.ErrorIs(t, byName("job")(t.Context(), r.client(Config{}), WithWait(500*time.Millisecond)), ErrHeld)
		assert.Positive(t, r.faults.Hits())
		assert.Empty(t, nextInLine(r))
	})

	for kind, way := range map[string]wayToWait{"name": byName("job"), "set": bySlot(1)} {
		bubble(t, "its last request met a minimum hold/"+kind, func(t *testing.T) {
			r := newRig(t)
			holder := mustLock(t, r.healthy(Config{}), "job", WithMinHold(time.Minute))
			time.Sleep(time.Second)
			time.AfterFunc(50*time.Millisecond, func() { assert.NoError(t, holder.Unlock()) })

			require.ErrorIs(t, way(t.Context(), r.client(Config{}), WithWait(450*time.Millisecond)), ErrHeld)
			assert.Empty(t, nextInLine(r))
		})

		for name, fault := range map[string]faultstore.Fault{
			"its request is applied late": {Ops: faultstore.Acquire, HangBefore: true},
			"its response is late":        {Ops: faultstore.Acquire, HangAfter: true},
		} {
			bubble(t, name+"/"+kind, func(t *testing.T) {
				r := newRig(t)
				defer mustLock(t, r.healthy(Config{}), "job").Unlock()
				r.faults.Add(fault)
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				defer cancel()

				require.ErrorIs(t, way(ctx, r.client(Config{})), context.DeadlineExceeded)
				r.sleepUntil(790 * time.Millisecond) // the client has given the request up, and its row would still be live
				require.Equal(t, 1, r.faults.Blocked())
				r.faults.Free()
				assert.Empty(t, nextInLine(r))
			})
		}
	}
}
