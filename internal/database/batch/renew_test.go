package batch_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/store"
)

func fullBatch() []store.Claim {
	return slices.Repeat([]store.Claim{{Name: "job", Owner: "web/1", TTL: time.Minute}}, store.MaxBatch)
}

func isRefusal(err error) bool { return errors.Is(err, store.ErrMisconfigured) }

func TestRenewalSparesAServerThatFailsEverything(t *testing.T) {
	for failure, want := range map[error]int{store.ErrUnavailable: 1, store.ErrMisconfigured: 3} {
		requests := 0
		send := func(context.Context, []store.Claim) ([]store.Result, error) {
			requests++
			return nil, failure
		}

		_, err := batch.Renewal{Send: send, Refused: isRefusal}.Do(t.Context(), fullBatch())
		assert.ErrorIs(t, err, failure)
		assert.Equal(t, want, requests)
	}
}

func TestRenewalReturnsItsProgressInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		send := func(_ context.Context, claims []store.Claim) ([]store.Result, error) {
			time.Sleep(200 * time.Millisecond)
			if len(claims) > 1 {
				return nil, store.ErrMisconfigured
			}
			return []store.Result{{}}, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()

		results, err := batch.Renewal{Send: send, Refused: isRefusal}.Do(ctx, fullBatch())
		require.NoError(t, err)
		assert.NoError(t, ctx.Err())
		assert.Equal(t, make([]store.Result, 100), results[:100], "the urgent leases are renewed")
		assert.Contains(t, results, store.Result{Err: store.ErrMisconfigured}, "an unsent claim is no success")
	})
}
