package call_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// replicas is a Confirmer that consists of a function.
type replicas func(context.Context, []store.Lease) ([]time.Time, error)

func (r replicas) Replicas() int { return 1 }

func (r replicas) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	return r(ctx, leases)
}

// silent returns replicas that ignore their context until free is closed.
func silent(free <-chan struct{}, started *atomic.Int64) replicas {
	return func(_ context.Context, leases []store.Lease) ([]time.Time, error) {
		started.Add(1)
		<-free
		return make([]time.Time, len(leases)), nil
	}
}

func TestReplicas(t *testing.T) {
	two := []store.Lease{{Name: "a"}, {Name: "b"}}
	some := []time.Time{time.Unix(7, 0), {}}
	refused := errors.New("connection refused")

	t.Run("the times of one replica are valid even if another one fails", func(t *testing.T) {
		shown, err := call.NewReplicas(replicas(func(context.Context, []store.Lease) ([]time.Time, error) {
			return some, refused
		})).Confirm(t.Context(), limit, two)
		assert.Equal(t, some, shown)
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorIs(t, err, refused)
	})
	for name, broken := range map[string]replicas{
		"too few times": func(context.Context, []store.Lease) ([]time.Time, error) { return some[:1], nil },
		"a panic":       func(context.Context, []store.Lease) ([]time.Time, error) { panic("bug") },
		"no goroutine": func(context.Context, []store.Lease) ([]time.Time, error) {
			runtime.Goexit()
			return nil, nil
		},
		"only an error": func(context.Context, []store.Lease) ([]time.Time, error) { return nil, refused },
	} {
		t.Run(name+" confirms nothing", func(t *testing.T) {
			shown, err := call.NewReplicas(broken).Confirm(t.Context(), limit, two)
			assert.Equal(t, make([]time.Time, 2), shown)
			require.ErrorIs(t, err, store.ErrUnavailable)
		})
	}
	t.Run("Confirm returns at its limit, after at most 10 s", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			checks := call.NewReplicas(silent(free, &atomic.Int64{}))
			for _, limit := range []time.Duration{time.Second, time.Minute} {
				start := time.Now()
				shown, err := checks.Confirm(t.Context(), limit, two)
				assert.Equal(t, min(limit, limits.MaxCall), time.Since(start))
				assert.Len(t, shown, 2)
				require.ErrorIs(t, err, call.ErrHung)
				require.ErrorIs(t, err, store.ErrUnavailable)
			}
		})
	})
	t.Run("Confirm returns when its context ends", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			start := time.Now()
			_, err := call.NewReplicas(silent(free, &atomic.Int64{})).Confirm(ctx, limit, two)
			assert.LessOrEqual(t, time.Since(start), 250*time.Millisecond)
			require.ErrorIs(t, err, context.DeadlineExceeded)
		})
	})
	t.Run("hanging checks do not pile up", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			defer close(free)
			var started atomic.Int64
			checks := call.NewReplicas(silent(free, &started))
			for range 2 * call.MaxHung {
				_, err := checks.Confirm(t.Context(), limit, two)
				require.ErrorIs(t, err, store.ErrUnavailable)
			}
			assert.LessOrEqual(t, started.Load(), int64(call.MaxHung+4), "one more from time to time")
		})
	})
}
