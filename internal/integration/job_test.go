package integration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// Each store must report in its refusal when the row was last renewed.
func TestOnceTellsACrashedRunFromALiveOne(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			once := func(ttl time.Duration) error {
				_, err := s.locks.Once(t.Context(), "job", time.Hour, func(context.Context) error {
					return errors.New("the tick has run twice")
				}, mutex.WithTTL(ttl))
				return err
			}

			// The row of a run that nobody renews.
			run := store.Claim{Name: "job", Owner: store.NewOwner("web1"), TTL: time.Hour}
			_, err := s.locks.Store().Acquire(t.Context(), run)
			require.NoError(t, err)
			require.NoError(t, once(10*time.Minute))

			const ttl = time.Second
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				assert.ErrorContains(t, once(ttl), "probably crashed")
			}, time.Minute, ttl/4)

			results, err := s.locks.Store().Renew(t.Context(), []store.Claim{run})
			require.NoError(t, err)
			_, err = s.locks.TryLock(t.Context(), "job")
			held, _ := errors.AsType[*mutex.HeldError](err)
			require.NotNil(t, held)
			require.WithinDuration(t, results[0].Lease.Renewed, held.Lease.Renewed, 0)
		})
	}
}
