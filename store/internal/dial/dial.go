// Package dial opens the TCP connections of the stores, so that they end soon after the network has lost them.
//
// A firewall that drops a connection, or a server whose machine has died, sends no answer. TCP would repeat the data
// for a quarter of an hour before it reports an error.
package dial

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"
)

// The limits of the connections of all pools.
const (
	// SlowLogin is when a login may be one to a dead node, so that another one is worth a try.
	SlowLogin = 3 * time.Second

	// MaxAge is when a connection is replaced, since tokens, routes and roles change.
	MaxAge = 10 * time.Minute

	// MaxIdle is how long an unused connection is kept. A job that runs every minute or two finds it again.
	MaxIdle = 3 * time.Minute

	// Logout is how long Close lets statements and logins finish. A server logs each connection that is cut, and MySQL
	// blocks a host after too many broken logins.
	Logout = time.Second
)

// keepAlive is how often an idle connection is tested.
const keepAlive = 30 * time.Second

// Dialer returns a dialer. On Linux its connections end with an error if the other side has not acknowledged data for
// five seconds. A slow server is not affected: its operating system acknowledges data at once.
func Dialer() *net.Dialer { return &net.Dialer{KeepAlive: keepAlive, Control: control} }

// Readable reports whether there is something to read. On an idle connection that is its end, or a last message from
// the server. It does not wait, and takes nothing out.
func Readable(conn net.Conn) bool {
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn }) // TLS, and the wrappers of the stores
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	readable := false
	err = raw.Control(func(fd uintptr) { // not Read, which would wait for a reader that the driver may have left behind
		readable = socketReadable(fd)
	})
	return readable || err != nil
}

// Local reports whether a connection stays on this machine, where it needs no encryption.
func Local(conn net.Conn) bool {
	switch peer := conn.RemoteAddr().(type) {
	case *net.UnixAddr:
		return true
	case *net.TCPAddr:
		return peer.IP.IsLoopback()
	}
	return false
}

// Verifies reports whether a client with these settings checks the server's certificate.
func Verifies(c *tls.Config) bool {
	return c != nil && (!c.InsecureSkipVerify || c.VerifyPeerCertificate != nil || c.VerifyConnection != nil)
}
