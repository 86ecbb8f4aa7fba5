package invoice_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/examples/invoice"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

func TestRun(t *testing.T) {
	t.Run("sends all invoices and releases the lock", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			locks := mutextest.New(t, mutex.Config{}).Client
			b := invoice.Batch{Locks: locks, Send: func(context.Context, int) error {
				time.Sleep(time.Minute) // longer than a lease: the heartbeat keeps it
				return nil
			}}
			sent, err := b.Run(t.Context(), 7, 3)
			require.NoError(t, err)
			require.Equal(t, 3, sent)

			guard, err := locks.TryLock(t.Context(), "invoices/7")
			require.NoError(t, err)
			require.NoError(t, guard.Unlock())
		})
	})

	t.Run("stops when the lock is lost", func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		b := invoice.Batch{Locks: kit.Client, Send: func(_ context.Context, number int) error {
			if number == 2 {
				kit.Lose("invoices/7")
			}
			return nil
		}}
		sent, err := b.Run(t.Context(), 7, 3)
		require.ErrorIs(t, err, mutex.ErrLost)
		require.Equal(t, 2, sent)
	})

	t.Run("returns ErrHeld if another process holds the lock", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { // the wait takes no real time
			kit := mutextest.New(t, mutex.Config{})
			kit.Hold("invoices/7")
			b := invoice.Batch{Locks: kit.Client}
			_, err := b.Run(t.Context(), 7, 1)
			require.ErrorIs(t, err, mutex.ErrHeld)
		})
	})
}
