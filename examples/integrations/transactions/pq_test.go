package transactions

import (
	"context"
	"database/sql"
	"testing"

	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// lib/pq begins with READ WRITE, so default_transaction_read_only does not stop its writes.
func TestLibPQCommitsNothingDuringACutover(t *testing.T) {
	dsn := pgtest.Start(t).DSN()
	st, err := postgres.Open(dsn, postgres.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	locks := newClient(t, st)

	db, err := sql.Open("postgres", dsn)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "CREATE TABLE payments (cents int)")
	require.NoError(t, err)

	for _, names := range [][]string{{"invoice"}, {"payer", "payee"}} {
		all, err := locks.LockAll(t.Context(), names)
		require.NoError(t, err)
		pay := func() error {
			return locks.DoTx(all.Context(), db, names[0], func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (100)")
				require.NoError(t, err)
				return nil
			}, mutex.WithJoin())
		}

		_, err = db.ExecContext(t.Context(), "SET default_transaction_read_only = on") // on the pool's only connection
		require.NoError(t, err)
		err = pay()
		require.ErrorIs(t, err, mutex.ErrUnavailable)
		require.ErrorContains(t, err, "default_transaction_read_only is on")

		require.NoError(t, pay(), "the pool has replaced its connection")
		require.NoError(t, all.Unlock())
	}

	var payments int
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&payments))
	require.Equal(t, 2, payments)
}
