package call_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

func TestThousandsOfCleanUpsShareAFewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 100 * time.Millisecond
		var flying atomic.Int64
		calls := call.New(&fake{release: func(_ context.Context, claims []store.Claim) ([]store.Result, error) {
			assert.LessOrEqual(t, flying.Add(1), int64(call.MaxCleanUps))
			defer flying.Add(-1)
			assert.LessOrEqual(t, len(claims), store.MaxBatch)
			time.Sleep(roundTrip)
			return granted(claims), nil
		}})
		began := time.Now()
		var callers sync.WaitGroup
		for i := range 3000 {
			claims := []store.Claim{{Name: fmt.Sprint(i)}, {Name: fmt.Sprint("next waiter of ", i)}}[:1+i%2]
			callers.Go(func() {
				results, err := calls.CleanUp(t.Context(), limit, claims, nil)
				assert.NoError(t, err)
				assert.Equal(t, granted(claims), results)
			})
		}
		callers.Wait()
		assert.LessOrEqual(t, time.Since(began), 4*roundTrip)
	})
}

func TestCleanUpsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		var started, late atomic.Int64
		calls := call.New(deaf(free, &started))
		var callers sync.WaitGroup
		for range call.MaxCleanUps {
			callers.Go(func() {
				_, err := calls.CleanUp(t.Context(), limit, []store.Claim{claim}, func(results []store.Result, err error) {
					assert.NoError(t, err)
					late.Add(int64(len(results)))
				})
				assert.ErrorIs(t, err, call.ErrHung)
				assert.ErrorIs(t, err, store.ErrUnclear)
			})
			synctest.Wait()
		}

		_, err := calls.CleanUp(t.Context(), time.Second, []store.Claim{claim}, nil)
		require.ErrorIs(t, err, store.ErrLimit)
		require.NotErrorIs(t, err, store.ErrUnclear)
		require.EqualValues(t, call.MaxCleanUps, started.Load(), "it has waited for its turn, and was never sent")

		for _, kind := range []string{"renew", "release"} {
			callers.Go(func() { _ = kinds[kind](calls, t.Context(), time.Second, func(error) {}) })
		}
		synctest.Wait()
		require.EqualValues(t, call.MaxCleanUps+2, started.Load(), "renewals and Unlocks do not wait")

		callers.Wait()
		synctest.Wait()
		close(free)
		synctest.Wait()
		require.EqualValues(t, call.MaxCleanUps, late.Load(), "each gets its late response, once")
		require.EqualValues(t, call.MaxCleanUps+2, started.Load())
	})
}

func TestACleanUpThatLeavesDoesNotCancelTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := call.New(&fake{release: func(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
			time.Sleep(time.Second)
			return granted(claims), ctx.Err()
		}})
		var callers sync.WaitGroup
		cleanUp := func(ctx context.Context, limit time.Duration, want error) {
			callers.Go(func() {
				_, err := calls.CleanUp(ctx, limit, []store.Claim{claim}, nil)
				assert.ErrorIs(t, err, want)
			})
			synctest.Wait()
		}
		for range call.MaxCleanUps {
			cleanUp(t.Context(), limit, nil)
		}
		brief, stop := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer stop()
		cleanUp(brief, limit, context.DeadlineExceeded) // these three share the next call
		cleanUp(t.Context(), 1500*time.Millisecond, store.ErrLimit)
		cleanUp(t.Context(), limit, nil)
		callers.Wait()
	})
}

func TestAHandoffDoesNotWaitForAcquisitionsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		defer close(free)
		var started atomic.Int64
		calls := call.New(deaf(free, &started))
		fill(t, calls, "acquire")
		handoff := claim
		handoff.Predecessor = "me/0"
		_, err := calls.Acquire(t.Context(), time.Second, handoff, nil)
		require.ErrorIs(t, err, call.ErrHung, "it was sent")
	})
}
