package mysql_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestRejectedRowDoesNotFailOtherRenewals(t *testing.T) {
	h := newHome(t)
	s := h.open()

	var claims []store.Claim
	for _, name := range []string{"a", "b", "c"} {
		c := claim(name)
		_, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		claims = append(claims, c)
	}

	h.ask(`CREATE TRIGGER rejects BEFORE UPDATE ON leasehold_leases FOR EACH ROW
		IF NEW.name = 'b' THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'not_today'; END IF`)
	results, err := s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	require.ErrorContains(t, results[1].Err, "not_today")
	require.NoError(t, results[2].Err)

	h.ask("DROP TRIGGER rejects")
	results, err = s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[1].Err)
}
