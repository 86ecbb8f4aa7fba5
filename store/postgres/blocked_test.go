package postgres_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
)

func TestBlockingSessionIsNamed(t *testing.T) {
	t.Parallel()
	h := stopped(t, pgtest.Shared(t))
	s := ready(t, h.dsn, h.cfg)
	fence := func(c store.Claim) (pgx.Tx, string) {
		grant, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		conn, err := pgx.Connect(t.Context(), h.dsn)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		tx, err := conn.Begin(t.Context())
		require.NoError(t, err)
		require.NoError(t, s.Fence(t.Context(), tx, grant))
		return tx, fmt.Sprintf("pg_terminate_backend(%d)", conn.PgConn().PID())
	}
	renewed := claim("renewed", time.Hour)
	other, killOther := fence(renewed)
	require.NoError(t, first(s.Renew(t.Context(), []store.Claim{renewed})))
	require.ErrorContains(t, s.CheckBlocked(t.Context(), renewed.Name), killOther)
	frozen, kill := fence(claim("job", time.Minute))
	assert.False(t, finding(t, s, "transactions").Problem, "the leases are live")
	step(t, h, 2*time.Minute)

	t.Run("a holder freezes after Fence", func(t *testing.T) {
		_, err := s.Acquire(t.Context(), claim("job", time.Second))
		assert.ErrorContains(t, err, kill)
		if pace.Full() { // statement_timeout ends the wait before the lock timeout does
			_, err = open(t, with(h.dsn, "statement_timeout", "1s"), h.cfg).Acquire(t.Context(), claim("job", time.Hour))
			assert.ErrorContains(t, err, "57014")
			assert.ErrorContains(t, err, kill)
		}
		assert.ErrorContains(t, s.CheckBlocked(t.Context(), "job"), kill)
		assert.Contains(t, finding(t, s, "transactions").Remedy, kill)
		require.NoError(t, frozen.Rollback(t.Context()))
		assert.NoError(t, s.CheckBlocked(t.Context(), "job"))
	})
	t.Run("the whole table is locked", func(t *testing.T) {
		_, err := other.Exec(t.Context(), "LOCK TABLE "+quote(h.cfg.Schema, h.cfg.Table))
		require.NoError(t, err)
		assert.Contains(t, finding(t, s, "transactions").Remedy, killOther)
	})
}
