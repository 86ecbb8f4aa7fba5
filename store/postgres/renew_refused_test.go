package postgres_test

import (
	"fmt"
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

// refuseBatches creates a trigger that fails each update of several rows with a SQLSTATE.
const refuseBatches = `SET search_path = %s;
CREATE FUNCTION refuse_batches() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF (SELECT count(*) FROM renewed) > 1 THEN
		RAISE SQLSTATE '%s';
	END IF;
	RETURN NULL;
END $$;
CREATE TRIGGER refuse_batches AFTER UPDATE ON %s
REFERENCING NEW TABLE AS renewed EXECUTE FUNCTION refuse_batches()`

func TestWhichFailedBatchesAreRenewedOneByOne(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	for code, oneByOne := range map[string]bool{
		"ZZ000": true,  // an unknown error
		"26000": true,  // a missing prepared statement, although the store has retried without one
		"40003": false, // the batch may have been applied
		"53100": false, // the disk is full
	} {
		t.Run(code, func(t *testing.T) {
			cfg := newTable(t, dsn)
			s := ready(t, dsn, cfg)
			claims := []store.Claim{claim("a", time.Hour), claim("b", time.Hour)}
			for _, c := range claims {
				_, err := s.Acquire(t.Context(), c)
				require.NoError(t, err)
			}
			exec(t, dsn, fmt.Sprintf(refuseBatches, quote(cfg.Schema), code, quote(cfg.Table)))

			results, err := s.Renew(t.Context(), claims)
			if !oneByOne {
				require.ErrorContains(t, err, code)
				return
			}
			require.NoError(t, err)
			require.NoError(t, results[0].Err)
			require.NoError(t, results[1].Err)
		})
	}
}
