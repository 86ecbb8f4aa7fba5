package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
)

func TestRejectedRowDoesNotFailOtherRenewals(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	cfg := newTable(t, dsn)
	s := ready(t, dsn, cfg)
	alter := "ALTER TABLE " + quote(cfg.Schema, cfg.Table)

	var claims []store.Claim
	for _, name := range []string{"a", "b", "c"} {
		c := claim(name, time.Hour)
		_, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		claims = append(claims, c)
	}

	exec(t, dsn, alter+" ADD CONSTRAINT not_today CHECK (name <> 'b') NOT VALID")
	results, err := s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	require.ErrorContains(t, results[1].Err, "not_today")
	require.NoError(t, results[2].Err)

	exec(t, dsn, alter+" DROP CONSTRAINT not_today")
	results, err = s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[1].Err)
}

// A fence blames this SQLSTATE on a pooler, but a renewal must treat it like any unknown error.
func TestBatchThatATriggerRefusesWithTheCodeOfAMissingStatement(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	cfg := newTable(t, dsn)
	s := ready(t, dsn, cfg)
	claims := []store.Claim{claim("a", time.Hour), claim("b", time.Hour)}
	for _, c := range claims {
		_, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
	}

	exec(t, dsn, "SET search_path = "+quote(cfg.Schema)+`;
		CREATE FUNCTION refuse_batches() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF (SELECT count(*) FROM renewed) > 1 THEN
				RAISE SQLSTATE '26000';
			END IF;
			RETURN NULL;
		END $$;
		CREATE TRIGGER refuse_batches AFTER UPDATE ON `+quote(cfg.Table)+`
		REFERENCING NEW TABLE AS renewed EXECUTE FUNCTION refuse_batches()`)

	results, err := s.Renew(t.Context(), claims)
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	require.NoError(t, results[1].Err)
}
