package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
)

var allDrivers = []string{"pgx", "mysql", "sqlserver", "sqlite"}

// staleLock returns a guard whose row is gone. Its TTL is so long that no renewal tells the client.
func (s *service) staleLock(t *testing.T, name string) *mutex.Guard {
	g, err := s.locks.Lock(t.Context(), name, mutex.WithTTL(time.Hour))
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.Unlock() })
	_, err = s.locks.Store().Release(t.Context(), []store.Claim{{Name: g.Name(), Owner: g.Owner()}})
	require.NoError(t, err)
	return g
}

func TestDoTxNeedsItsOuterLock(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			customer := s.staleLock(t, "customer").Context()

			err := s.locks.DoTx(customer, s.db, "order", appendEvent)
			require.ErrorIs(t, err, mutex.ErrLost)
			require.ErrorContains(t, err, `"customer"`)
			if driver == "pgx" {
				conn, err := pgx.Connect(t.Context(), s.dsn)
				require.NoError(t, err)
				defer conn.Close(context.Background())
				err = mutexpgx.DoTx(customer, s.locks, conn, "order", func(ctx context.Context, tx pgx.Tx) error {
					_, err := tx.Exec(ctx, "INSERT INTO events (n) VALUES (1)")
					return err
				})
				require.ErrorIs(t, err, mutex.ErrLost)
			}
			require.Zero(t, s.events(t))

			require.NoError(t, s.locks.DoTx(customer, s.db, "order", appendEvent, mutex.WithoutCancel()))
			require.Equal(t, 1, s.events(t))
		})
	}
}

// The transactions reach the two outer locks in different ways, and must not deadlock.
func TestParallelTransactionsShareTheirOuterLocks(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			leader, err := s.locks.Lock(t.Context(), "leader")
			require.NoError(t, err)
			defer leader.Unlock()
			tenant, err := s.locks.Lock(leader.Context(), "tenant")
			require.NoError(t, err)
			defer tenant.Unlock()

			const rounds = 5
			names := []string{"leader", "tenant", "invoice", "order", "voucher"}
			var workers errgroup.Group
			for _, name := range names {
				workers.Go(func() error {
					for range rounds {
						if err := s.locks.DoTx(tenant.Context(), s.db, name, appendEvent, mutex.WithJoin()); err != nil {
							return fmt.Errorf("%s: %w", name, err)
						}
					}
					return nil
				})
			}
			require.NoError(t, workers.Wait())
			require.Equal(t, rounds*len(names), s.events(t))
		})
	}
}
