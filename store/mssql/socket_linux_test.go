package mssql

import (
	"net"
	"testing"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store/internal/dial"
)

func TestSilentConnectionIsNotReused(t *testing.T) {
	t.Parallel()
	pace.Once(t)
	listener, err := (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	open := func(base *mssqldb.Connector) *sockets {
		s := &sockets{connector: connect(base)}
		_, err := s.DialContext(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(s.close)
		return s
	}

	healthy := open(&mssqldb.Connector{})
	custom := open(&mssqldb.Connector{Dialer: &net.Dialer{KeepAlive: -1}})
	paused := open(&mssqldb.Connector{})
	require.NoError(t, paused.used().Conn.(*net.TCPConn).SetKeepAlive(false)) // A paused machine sends none.
	time.Sleep(dial.DeadAfter + time.Second)

	assert.True(t, paused.silent())
	assert.False(t, healthy.silent())
	assert.False(t, custom.silent(), "it may never have asked the server")
}
