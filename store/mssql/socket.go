package mssql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

// sockets tracks the sockets of one login. There are several if the host has several IP addresses, or if the server
// redirects the client.
type sockets struct {
	connector *connector

	// hello, if not nil, is held from the opening of a socket until its first write. With encrypt=strict, the driver
	// modifies and reads a TLS configuration during that time, and all logins of a connector share that configuration.
	hello *sync.Mutex

	mu     sync.Mutex
	open   []*socket
	closed bool
}

// DialContext implements the driver's Dialer.
func (s *sockets) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c := s.connector
	ctx, cancel := context.WithTimeout(ctx, c.dialLimit)
	defer cancel()

	conn, err := c.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	sock := &socket{Conn: conn, limit: c.readLimit, unlockHello: func() {}}
	if s.hello != nil {
		s.hello.Lock() // protects the shared TLS configuration until the socket is first written to, or closed
		sock.unlockHello = sync.OnceFunc(s.hello.Unlock)
	}

	sock.unregister = func() { c.open.remove(sock) }
	c.open.add(sock) // this comes last, because the connector may close the socket at once

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = sock.Close()
		return nil, net.ErrClosed
	}

	s.open = append(s.open, sock)
	return sock, nil
}

// close closes all sockets, which interrupts any read of the driver.
func (s *sockets) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, one := range s.open {
		_ = one.Close()
	}
}

// connection wraps the driver's connection so that Close only closes the sockets. The driver's own Close also recycles
// its buffers, and that is a data race if a reader is still running after a cancellation.
type connection struct {
	*mssqldb.Conn
	sockets  *sockets
	prepared usages // only on Babelfish
}

// connectionOf returns the connection behind a session, or nil if it was not opened by a [connector]. Only the call
// that holds the session may use the result.
func connectionOf(conn *sql.Conn) (own *connection) {
	_ = conn.Raw(func(c any) error {
		own, _ = c.(*connection)
		return nil
	})
	return own
}

// ResetSession implements [driver.SessionResetter].
func (c *connection) ResetSession(ctx context.Context) error {
	if c.sockets.ended() {
		return driver.ErrBadConn
	}
	clear(c.prepared) // a reset discards the prepared batches on the server
	return c.Conn.ResetSession(ctx)
}

// Close implements [driver.Conn].
func (c *connection) Close() error {
	if c.sockets.used() == nil { // named pipes and shared memory do not use this dialer
		return c.Conn.Close()
	}
	c.sockets.close()
	return nil
}

// ended reports whether the server or a proxy has closed an idle connection. It is better to find out now, because a
// statement that fails on that connection would have an unknown outcome.
func (s *sockets) ended() bool {
	used := s.used()
	return used != nil && dial.Readable(used)
}

// silent reports whether the server no longer acknowledges keepalives. A custom dialer may not send any, so its
// connections never count as silent.
func (s *sockets) silent() bool {
	used := s.used()
	return used != nil && !s.connector.customDialer && dial.Silent(used.Conn)
}

// used returns the socket that the session uses, which is the newest one that is still open. There can be others,
// because the driver dials all IP addresses of a host at once, and closes the sockets that it does not need. If all are
// closed, the result is the first socket. It is nil if none was opened through s.
func (s *sockets) used() *socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sock := range slices.Backward(s.open) {
		if !sock.shut.Load() {
			return sock
		}
	}
	if len(s.open) > 0 {
		return s.open[0]
	}
	return nil
}

// networkWorked reports whether the server was reached, and no read or write has failed.
func (s *sockets) networkWorked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open) > 0 && !slices.ContainsFunc(s.open, func(one *socket) bool { return one.failed.Load() })
}

// encrypted reports whether the last request was encrypted with TLS.
func (s *sockets) encrypted() bool {
	used := s.used()
	return used != nil && used.encrypted.Load()
}

// local reports whether the server is on this machine.
func (s *sockets) local() bool {
	used := s.used()
	return used != nil && dial.Local(used)
}

// idle reports whether the driver has an open socket but is not waiting for the server.
func (s *sockets) idle() bool {
	used := s.used()
	return used != nil && !used.shut.Load() && !used.reading.Load()
}

// roundTrip estimates the network latency from the server's first response, which takes the server almost no work. It
// returns 0 if the store has not opened the connection's socket itself.
func roundTrip(conn *sql.Conn) time.Duration {
	if c := connectionOf(conn); c != nil {
		if used := c.sockets.used(); used != nil {
			return time.Duration(used.firstRead.Load())
		}
	}
	return 0
}

// isSilent implements [sqlpool.Engine.Silent].
func isSilent(conn *sql.Conn) bool {
	c := connectionOf(conn)
	return c != nil && c.sockets.silent()
}

// abort implements [sqlpool.Engine.Abort]. It returns a function that closes the sockets of conn, even during a
// statement. It returns nil if conn was not opened by a [connector].
func abort(conn *sql.Conn) func() {
	c := connectionOf(conn)
	if c == nil {
		return nil
	}
	return c.sockets.close
}

// hostSockets is used for dialers that resolve names themselves.
type hostSockets struct {
	*sockets
	host mssqldb.HostDialer
}

// HostName implements the driver's HostDialer.
func (s *hostSockets) HostName() string { return s.host.HostName() }

// socket sets a deadline on each read and write, and records how they went.
type socket struct {
	net.Conn
	limit     time.Duration
	limited   atomic.Bool  // the driver sets deadlines itself
	firstRead atomic.Int64 // the duration of the first read in nanoseconds, or 0 before it
	reading   atomic.Bool
	shut      atomic.Bool // the client has closed it
	failed    atomic.Bool // a read or a write has failed
	encrypted atomic.Bool // the last write was a TLS record

	unlockHello func() // releases [sockets.hello]; it may be called repeatedly
	unregister  func() // removes the socket from its connector
}

// NetConn returns the underlying connection, which [dial.Readable] needs.
func (s *socket) NetConn() net.Conn { return s.Conn }

func (s *socket) Close() error {
	s.shut.Store(true)
	s.unlockHello()
	s.unregister()
	return s.Conn.Close()
}

// SetDeadline sets the deadline, and leaves all later deadlines to the driver. The driver calls it if the connection
// string has a "connection timeout", except with encrypt=strict.
func (s *socket) SetDeadline(t time.Time) error {
	s.limited.Store(true)
	return s.Conn.SetDeadline(t)
}

// extendDeadline starts the timeout of a read or write, unless the driver sets deadlines itself.
func (s *socket) extendDeadline() {
	if !s.limited.Load() {
		_ = s.Conn.SetDeadline(time.Now().Add(s.limit)) // a custom dialer's tunnel may not support deadlines
	}
}

func (s *socket) Read(b []byte) (int, error) {
	s.extendDeadline()

	began := time.Now()
	s.reading.Store(true)
	n, err := s.Conn.Read(b)
	s.reading.Store(false)

	// Record the duration of the first read only. It counts as at least 1 ns, because 0 means that there was none.
	s.firstRead.CompareAndSwap(0, max(1, int64(time.Since(began))))
	if err != nil {
		s.failed.Store(true)
	}
	return n, err
}

// firstTLS is the smallest content type of a TLS record. The type of a TDS packet is always smaller, so the first byte
// of a write shows whether it is encrypted.
const firstTLS = 20

func (s *socket) Write(b []byte) (int, error) {
	s.unlockHello()
	s.encrypted.Store(len(b) > 0 && b[0] >= firstTLS)
	s.extendDeadline()
	n, err := s.Conn.Write(b)
	if err != nil {
		s.failed.Store(true)
	}
	return n, err
}

// handshakeError wraps the error of a login that failed although the network worked. For example, the driver did not
// accept the server's certificate, the two sides did not agree on encryption, or the server is not SQL Server. The
// driver reports these reasons only as text.
type handshakeError struct{ error }

func (e *handshakeError) Unwrap() error { return e.error }
