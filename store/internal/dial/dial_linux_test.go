package dial

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

func TestDialer(t *testing.T) {
	for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		t.Run(network, func(t *testing.T) {
			listener, err := net.Listen(network, address)
			require.NoError(t, err)
			defer listener.Close()
			conn, err := Dialer().DialContext(t.Context(), network, listener.Addr().String())
			require.NoError(t, err)
			defer conn.Close()
			require.False(t, Silent(conn))
			tcp, ok := conn.(*net.TCPConn)
			if !ok {
				return
			}
			raw, err := tcp.SyscallConn()
			require.NoError(t, err)
			require.NoError(t, raw.Control(func(fd uintptr) {
				limit, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
				require.NoError(t, err)
				require.Equal(t, 5000, limit, "milliseconds")
			}))
		})
	}
}

func TestKeepalivesTellAVanishedServerFromASlowOne(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false) // such a socket takes no filter
	listener, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	connect := func() (client, server net.Conn) {
		client, err := Dialer().DialContext(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = client.Close() })
		server, err = listener.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { _ = server.Close() })
		return client, server
	}
	toSlow, slow := connect()
	toVanished, vanished := connect()
	MarkIdle(toVanished)
	MarkBusy(toVanished)
	dropPackets(t, vanished)

	require.NoError(t, toVanished.SetReadDeadline(time.Now().Add(14*time.Second))) // before Go's default keepalive
	_, err = toVanished.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ETIMEDOUT)

	require.True(t, Silent(toVanished))
	require.False(t, Silent(toSlow))

	_, err = slow.Write([]byte{1})
	require.NoError(t, err)
	_, err = toSlow.Read(make([]byte, 1))
	require.NoError(t, err)
}

// dropPackets makes the kernel ignore everything that arrives for one socket.
func dropPackets(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	acceptNothing := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	require.NoError(t, raw.Control(func(fd uintptr) {
		require.NoError(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, acceptNothing))
	}))
}
