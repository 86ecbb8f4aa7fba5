package main

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

func TestWithLockReportsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		mutex.SetDefault(kit.Client)

		err := withLock(t.Context(), func(ctx context.Context) error {
			kit.Outage()
			<-ctx.Done()
			return ctx.Err()
		})

		require.ErrorIs(t, err, mutex.ErrLost)
		require.NotErrorIs(t, err, context.Canceled, "programs take that error for a shutdown")
	})
}
