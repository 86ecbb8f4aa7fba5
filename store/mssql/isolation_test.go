package mssql_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// The simulator runs statements only under READ COMMITTED. TestRealServer tests the fence at the other levels.
func TestDoTxRefusesSnapshotIsolationBeforeTheWork(t *testing.T) {
	t.Parallel()
	sim := server(t)
	err := client(t, ready(t, sim), mutex.Config{}).DoTx(t.Context(), database(t, sim), "account", func(context.Context, *sql.Tx) error {
		t.Error("the work was called")
		return nil
	}, mutex.WithIsolation(sql.LevelSnapshot))
	require.ErrorIs(t, err, mutex.ErrInvalid)
	require.ErrorContains(t, err, "SNAPSHOT")
}

func TestDiagnoseOnlyAdvisesIfSessionsDefaultToSnapshot(t *testing.T) {
	t.Parallel()
	sim := server(t)
	ready(t, sim)
	db := database(t, sim)
	db.SetMaxOpenConns(1)
	_, err := db.ExecContext(t.Context(), "SET TRANSACTION ISOLATION LEVEL SNAPSHOT")
	require.NoError(t, err)
	s, err := mssql.New(db, mssql.Config{})
	require.NoError(t, err)
	defer s.Close()

	byCheck := map[string]string{}
	for _, f := range s.Diagnose(t.Context()) {
		require.False(t, f.Problem, "%+v", f)
		byCheck[f.Check] = f.Found
	}
	require.Contains(t, byCheck["fence"], "SNAPSHOT")
}
