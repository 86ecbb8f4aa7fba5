package sqlite

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestRejectedRowDoesNotFailOtherRenewals(t *testing.T) {
	path := newPath(t)
	s := openStore(t, path, systemClock())
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()

	var claims []store.Claim
	for _, name := range []string{"a", "b", "c"} {
		c := claim(name, time.Hour)
		_, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		claims = append(claims, c)
	}

	_, err = db.Exec(`CREATE TRIGGER rejects BEFORE INSERT ON leases WHEN NEW.name = 'b'
		BEGIN SELECT RAISE(ABORT, 'not_today'); END`)
	require.NoError(t, err)

	results, err := s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	require.ErrorContains(t, results[1].Err, "not_today")
	require.NoError(t, results[2].Err)

	_, err = db.Exec("DROP TRIGGER rejects")
	require.NoError(t, err)

	results, err = s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[1].Err)
}
