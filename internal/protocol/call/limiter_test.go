package call_test

import (
	"context"
	"errors"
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

// fill abandons the maximum number of calls of a kind.
func fill(t *testing.T, calls *call.Calls, kind string) {
	t.Helper()
	var wait sync.WaitGroup
	for range call.MaxHung {
		wait.Go(func() { assert.ErrorIs(t, kinds[kind](calls, t.Context(), limit, func(error) {}), call.ErrHung) })
	}
	wait.Wait()
	synctest.Wait()
}

func TestNoNewCallsWhileTooManyAreHung(t *testing.T) {
	t.Run("a new call waits, and its error says that it was not sent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			var started atomic.Int64
			calls := call.New(deaf(free, &started))
			fill(t, calls, "acquire")
			start := time.Now()
			err := kinds["acquire"](calls, t.Context(), limit, func(error) { t.Error("late") })
			assert.LessOrEqual(t, time.Since(start), limit)
			assert.GreaterOrEqual(t, time.Since(start), limit*9/10)
			require.ErrorIs(t, err, store.ErrUnavailable)
			require.NotErrorIs(t, err, store.ErrUnclear)
			require.NotErrorIs(t, err, call.ErrHung)
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, store.ErrLimit)
			assert.EqualValues(t, call.MaxHung, started.Load())

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			start = time.Now()
			err = kinds["acquire"](calls, ctx, limit, func(error) { t.Error("late") })
			assert.Equal(t, time.Second, time.Since(start))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotErrorIs(t, err, store.ErrUnclear)
		})
	})
	t.Run("each kind has its own limit", func(t *testing.T) {
		for _, full := range []string{"acquire", "release", "renew"} {
			synctest.Test(t, func(t *testing.T) {
				free := make(chan struct{})
				defer close(free)
				var started atomic.Int64
				st := deaf(free, &started)
				calls := call.New(st)
				fill(t, calls, full)
				responses := func(_ context.Context, cs []store.Claim) ([]store.Result, error) { return granted(cs), nil }
				st.renew, st.release = responses, responses
				st.acquire = func(context.Context, store.Claim) (store.Lease, error) { return store.Lease{Owner: claim.Owner}, nil }
				start := time.Now()
				for kind, ask := range kinds {
					if kind != full {
						require.NoError(t, ask(calls, t.Context(), limit, nil))
					}
				}
				assert.Zero(t, time.Since(start))
			})
		}
	})
}

func TestFreeRoomGoesToTheFirstWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{}, 1)
		var started atomic.Int64
		calls := call.New(deaf(free, &started))
		fill(t, calls, "acquire")
		began := make(chan int, 100)
		for i := range 40 {
			go func() {
				_, err := calls.Acquire(t.Context(), limit, claim, nil)
				if !errors.Is(err, call.ErrHung) {
					assert.NotErrorIs(t, err, store.ErrUnclear)
					return
				}
				began <- i
			}()
			synctest.Wait()
		}
		for n := range 3 {
			free <- struct{}{} // one hung call returns
			synctest.Wait()
			assert.EqualValues(t, call.MaxHung+n+1, started.Load(), "each call that returns allows one more")
		}
		synctest.Sleep(2 * limit)
		require.Len(t, began, 3)
		assert.ElementsMatch(t, []int{0, 1, 2}, []int{<-began, <-began, <-began})
		close(free)
	})
}

// If a store stops responding during a burst, more than MaxHung calls may be hung, once. After that their number
// decreases, except for one call from time to time, even if many callers wait.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		var started atomic.Int64
		calls := call.New(deaf(free, &started))
		burst := func() {
			for range 100 {
				go func() { _, _ = calls.Acquire(t.Context(), limit, claim, nil) }()
			}
			synctest.Wait()
		}
		burst()
		assert.EqualValues(t, 100, started.Load(), "calls to a store that responds are not limited")
		time.Sleep(2 * limit)
		for range 20 {
			burst()
			free <- struct{}{}
			time.Sleep(2 * limit)
		}
		synctest.Wait()
		const reliefs = 5 // in two minutes
		assert.InDelta(t, 100+reliefs, started.Load(), 1, "80 calls are still hung, so no others start")
		for range 100 + reliefs - call.MaxHung - 20 + 1 {
			free <- struct{}{}
		}
		synctest.Wait()
		before := started.Load()
		burst()
		assert.LessOrEqual(t, started.Load(), before+2, "with 15 hung calls and one in flight, the others wait")
		close(free)
		synctest.Wait()
	})
}
