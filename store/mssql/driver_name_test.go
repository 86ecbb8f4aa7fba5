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

func TestFencesWorkUnderTheOldDriverName(t *testing.T) {
	t.Parallel()
	sim := simtest.Run(t, mssqlsim.Options{})
	st, err := mssql.Open(sim.DSN(), mssql.Config{})
	require.NoError(t, err)
	defer st.Close()
	require.NoError(t, st.EnsureSchema(t.Context()))
	db, err := sql.Open("mssql", sim.DSN())
	require.NoError(t, err)
	defer db.Close()

	locks := client(t, st, mutex.Config{})
	all, err := locks.LockAll(t.Context(), []string{"a?", `b"`})
	require.NoError(t, err)
	defer all.Unlock()
	require.NoError(t, locks.DoTx(all.Context(), db, "order", func(context.Context, *sql.Tx) error { return nil }))
}
