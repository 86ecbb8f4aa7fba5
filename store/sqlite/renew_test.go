package sqlite_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func TestRenewalOfAnotherOwnersRowDoesNotLockTheFile(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	path := filepath.Join(t.TempDir(), "leases.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	defer st.Close()
	_, err = st.Acquire(ctx, store.Claim{Name: "a", Owner: "holder/1", TTL: time.Hour})
	require.NoError(t, err)
	writer, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer writer.Close()
	_, err = writer.ExecContext(ctx, "BEGIN IMMEDIATE")
	require.NoError(t, err)

	results, err := st.Renew(ctx, []store.Claim{{Name: "a", Owner: "other/1", TTL: time.Hour}})
	require.NoError(t, err)
	require.ErrorIs(t, results[0].Err, store.ErrLost)
	require.Equal(t, "holder/1", results[0].Lease.Owner)
}
