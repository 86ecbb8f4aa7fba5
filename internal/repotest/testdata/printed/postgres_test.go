package printed

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// openPostgres sets db, and returns a new client for the same database.
func openPostgres(t *testing.T) *mutex.Client {
	st, err := postgres.Open(dsn, postgres.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	locks, err := mutex.New(st, mutex.Config{CloseStore: true})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })

	pool, err := sql.Open("pgx", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, pool.Close()) })
	db = pool
	return locks
}

// A run loses its lock unnoticed, as in a failover, and a second run reads the month that the first one is billing.
func TestBillingWithTwoRunsAtOnce(t *testing.T) {
	first, second := openPostgres(t), openPostgres(t)
	subscribe(t)
	const schedule = every(30 * 24 * time.Hour)

	secondRun := make(chan error, 1)
	insertInvoice = func(ctx context.Context, tx *sql.Tx, tenant, month string) error {
		insertInvoice = insert
		_, err := db.Exec("DELETE FROM leasehold.leases")
		require.NoError(t, err)
		go func() {
			_, err := billing(t.Context(), second, schedule)
			secondRun <- err
		}()
		require.Eventually(t, waitsForARow, time.Minute, 5*time.Millisecond)
		return insert(ctx, tx, tenant, month)
	}

	_, err := billing(t.Context(), first, schedule)
	require.ErrorIs(t, err, mutex.ErrLost)
	require.NoError(t, <-secondRun)
	assertAllBilled(t, "2000-01")
}

// waitsForARow reports whether an update of a subscription waits for another transaction.
func waitsForARow() bool {
	const query = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'UPDATE subscriptions%'"
	return db.QueryRow(query).Scan() == nil
}

func TestAuditRowIsCommittedSeparately(t *testing.T) {
	locks := openPostgres(t)
	_, err := db.Exec("CREATE TABLE entries (kind TEXT)")
	require.NoError(t, err)
	declined := errors.New("declined")

	// method returns a method of a service that writes an entry, and then returns the result.
	method := func(kind, name string, result error) func(context.Context) error {
		return func(ctx context.Context) error {
			return inTx(ctx, locks, db, []string{name}, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "INSERT INTO entries VALUES ($1)", kind)
				require.NoError(t, err)
				return result
			})
		}
	}

	for name, test := range map[string]struct {
		audit, payment error
		entries        string
	}{
		"both succeed":      {entries: "audit payment"},
		"the payment fails": {payment: declined, entries: "audit"},
		"the audit fails":   {audit: declined, entries: "payment"},
	} {
		for range 2 {
			err := inTx(t.Context(), locks, db, []string{"account/7"}, func(ctx context.Context, _ *sql.Tx) error {
				assert.ErrorIs(t, separately(ctx, locks, method("audit", "audit/7", test.audit)), test.audit, name)
				return method("payment", "account/7", test.payment)(ctx)
			})
			assert.ErrorIs(t, err, test.payment, name)

			var entries string
			const take = "WITH gone AS (DELETE FROM entries RETURNING kind) SELECT coalesce(string_agg(kind, ' ' ORDER BY kind), '') FROM gone"
			require.NoError(t, db.QueryRow(take).Scan(&entries))
			assert.Equal(t, test.entries, entries, name)
		}
	}
}
