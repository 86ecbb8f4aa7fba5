package mysql

import (
	"database/sql"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func TestSilentConnectionIsRecognized(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	server := mysqltest.Shared(t)
	at, err := parseAddress(mysqltest.URL(server.Address(), server.Database(t)), Config{})
	require.NoError(t, err)
	db := sql.OpenDB(anyRoleConnector(at))
	defer db.Close()
	open := func(keepalives bool) *sql.Conn {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(c any) error { return c.(*connection).socket.(*net.TCPConn).SetKeepAlive(keepalives) }))
		return conn
	}

	healthy, paused := open(true), open(false)
	defer healthy.Close()
	defer paused.Close()
	time.Sleep(dial.DeadAfter + time.Second)

	assert.True(t, engine.Silent(paused))
	assert.False(t, engine.Silent(healthy))
}
