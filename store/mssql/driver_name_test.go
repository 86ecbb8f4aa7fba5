package mssql_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func TestPoolOpenedUnderTheOldDriverNameIsMisconfigured(t *testing.T) {
	t.Parallel()
	sim := simtest.Run(t, mssqlsim.Options{})
	db, err := sql.Open("mssql", sim.DSN())
	require.NoError(t, err)
	defer db.Close()
	st, err := mssql.New(db, mssql.Config{})
	require.NoError(t, err)
	defer st.Close()
	_, err = st.Acquire(t.Context(), claim("job", time.Minute))
	assert.ErrorIs(t, err, store.ErrMisconfigured)
	assert.ErrorContains(t, err, `"sqlserver"`)
}

func TestDoTxWorksUnderTheOldDriverName(t *testing.T) {
	t.Parallel()
	sim := simtest.Run(t, mssqlsim.Options{})
	db, err := sql.Open("mssql", sim.DSN())
	require.NoError(t, err)
	defer db.Close()
	exec(t, db, "CREATE TABLE Accounts (Balance INT NOT NULL)")
	st, err := mssql.Open(sim.DSN(), mssql.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	locks := client(t, st, mutex.Config{CloseStore: true})
	deposit := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO Accounts (Balance) VALUES (?)", 7)
		return err
	}

	require.NoError(t, locks.DoTx(t.Context(), db, "account", deposit))

	g, err := locks.Lock(t.Context(), "account")
	require.NoError(t, err)
	exec(t, db, "DELETE FROM lease.Leases")
	require.ErrorIs(t, g.DoTx(db, deposit), mutex.ErrLost)

	var deposits int
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM Accounts").Scan(&deposits))
	assert.Equal(t, 1, deposits)
}

func TestGrantNamesTheWrongDriverName(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("mssql", simtest.Run(t, mssqlsim.Options{}).DSN())
	require.NoError(t, err)
	defer db.Close()
	s, err := mssql.New(db, mssql.Config{})
	require.NoError(t, err)
	defer s.Close()

	require.ErrorContains(t, s.Grant(t.Context(), "app"), `the driver name "sqlserver"`)
}
