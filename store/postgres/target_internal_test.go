package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

func TestConnectionToAStandbyIsUsedOnlyUntilTheFirstWrite(t *testing.T) {
	t.Parallel()
	s, err := Open(pgtest.Shared(t), Config{})
	require.NoError(t, err)
	defer s.Close()
	next := func() *pgconn.PgConn {
		conn, err := s.pool.takeSuitable(t.Context(), request{})
		require.NoError(t, err)
		defer s.pool.giveBack(conn)
		return conn.Conn().PgConn()
	}

	reading := next()
	reading.CustomData()[forReading] = true
	assert.Same(t, reading, next())

	s.pool.target.overridden.Store(true) // as if the connection had been busy during requirePrimary
	writing := next()
	assert.NotSame(t, reading, writing)
	assert.Same(t, writing, next())
}
