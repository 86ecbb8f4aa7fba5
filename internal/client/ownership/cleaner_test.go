package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestThousandsOfOrphansAreGoneSoonAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orphans, roundTrip = 3000, 100 * time.Millisecond
		faults := faultstore.Wrap(memory.New())
		calls := call.New(faults)
		var repair sync.WaitGroup
		cleaner := ownership.NewCleaner(context.Background(), repair.Go)
		faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: &store.UnavailableError{Err: errors.New("down")}})
		for i := range orphans {
			id := ownership.New(calls, clock.System(), store.Claim{Name: fmt.Sprint(i), Owner: store.NewOwner("me"), TTL: time.Hour}, limit)
			require.NoError(t, id.Acquire(t.Context(), false, 0).Err)
			cleaner.GiveUp(id, 0)
		}
		time.Sleep(3 * time.Second)
		require.Equal(t, orphans+1, faults.Calls(faultstore.Release), "a round in an outage costs one call")

		faults.Clear()
		faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: roundTrip})
		time.Sleep(1500*time.Millisecond + 6*roundTrip) // the next round begins after 4.5 s
		require.Empty(t, cleaner.Errors())
		repair.Wait()
	})
}

func TestUnrespondedCleanUpOfALateGrantHasACause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := faultstore.Wrap(memory.New())
		var tasks sync.WaitGroup
		cleaner := ownership.NewCleaner(t.Context(), tasks.Go)
		id := ownership.New(call.New(faults), clock.System(), store.Claim{Name: "job", Owner: store.NewOwner("me"), TTL: time.Hour}, limit)
		id.Late = func() { tasks.Go(func() { cleaner.GiveUp(id, limit) }) }
		faults.Add(faultstore.Fault{Ops: faultstore.Acquire, HangBefore: true})
		require.Error(t, id.Acquire(t.Context(), false, 0).Err)
		cleaner.GiveUp(id, limit)
		require.Empty(t, cleaner.Errors())

		faults.Add(faultstore.Fault{Ops: faultstore.Release, Delay: limit / 10})
		faults.Free()
		synctest.Wait()
		require.EqualError(t, errors.Join(cleaner.Errors()...), `"job": the release is not confirmed: no response yet`)
		tasks.Wait()
		require.Empty(t, cleaner.Errors())
	})
}
