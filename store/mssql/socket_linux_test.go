package mssql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"testing"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func TestSilentConnectionIsRecognized(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t)
	listener, err := (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	dialServer := func(ctx context.Context, s *sockets) (driver.Conn, error) {
		_, err := s.DialContext(ctx, "tcp", listener.Addr().String())
		return new(mssqldb.Conn), err
	}
	open := func(dialer mssqldb.Dialer, login func(context.Context, *sockets) (driver.Conn, error)) *sql.Conn {
		c := connect(&mssqldb.Connector{Dialer: dialer})
		c.login = login
		db := sql.OpenDB(c)
		t.Cleanup(func() { _ = c.Close() })
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		return conn
	}

	healthy := open(nil, dialServer)
	custom := open(&net.Dialer{KeepAlive: -1}, dialServer)
	namedPipe := open(nil, func(context.Context, *sockets) (driver.Conn, error) { return new(mssqldb.Conn), nil })
	paused := open(nil, dialServer)
	require.NoError(t, connectionOf(paused).sockets.used().Conn.(*net.TCPConn).SetKeepAlive(false)) // A paused machine sends none.
	time.Sleep(dial.DeadAfter + time.Second)

	silent := new(pool).engine().Silent
	assert.True(t, silent(paused))
	assert.False(t, silent(healthy))
	assert.False(t, silent(custom), "it may never have asked the server")
	assert.False(t, silent(namedPipe))
}
