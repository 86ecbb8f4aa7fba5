package postgres

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func TestOnlyARenewalUsesASilentConnection(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	s, err := Open(pgtest.Shared(t), Config{})
	require.NoError(t, err)
	defer s.Close()
	socketFor := func(priority budget.Priority) *net.TCPConn {
		conn, err := s.pool.takeSuitable(t.Context(), request{priority: priority})
		require.NoError(t, err)
		defer s.pool.giveBack(conn)
		return socketOf(conn.Conn().PgConn()).Conn.(*net.TCPConn)
	}

	first := socketFor(budget.Ordinary)
	require.Same(t, first, socketFor(budget.Ordinary))
	require.NoError(t, first.SetKeepAlive(false)) // A paused machine sends none.
	time.Sleep(dial.DeadAfter + time.Second)

	assert.Same(t, first, socketFor(budget.Renewing))
	assert.NotSame(t, first, socketFor(budget.Releasing))
}
