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

// sockets are the sockets of one login. There are several if the host has several addresses, or if the server
// redirects.
type sockets struct {
	connector *connector

	// hello, if not nil, is locked from the opening of a socket until its first write. With encrypt=strict the driver
	// changes and reads a TLS configuration during this time, and all logins of a connector share it.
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
	one := &socket{Conn: conn, limit: c.readLimit, greeted: func() {}}
	if s.hello != nil {
		s.hello.Lock()
		one.greeted = sync.OnceFunc(s.hello.Unlock)
	}
	one.closed = func() { c.open.remove(one) }
	c.open.add(one) // last, because the connector may close it at once
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = one.Close()
		return nil, net.ErrClosed
	}
	s.open = append(s.open, one)
	return one, nil
}

// close closes all sockets. This ends every read of the driver.
func (s *sockets) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, one := range s.open {
		_ = one.Close()
	}
}

// connection closes its sockets itself. The driver's Close also returns its buffers for reuse, but a reader that is
// left after a cancellation may still use them.
type connection struct {
	*mssqldb.Conn
	sockets  *sockets
	prepared usages // only on Babelfish
}

// connectionOf returns the connection of a session, or nil if it does not come from a [connector]. Only the call that has
// the session may use it.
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
	clear(c.prepared) // the server forgets them too
	return c.Conn.ResetSession(ctx)
}

// Close implements [driver.Conn].
func (c *connection) Close() error {
	if c.sockets.used() == nil { // named pipes and shared memory are not dialled here
		return c.Conn.Close()
	}
	c.sockets.close()
	return nil
}

// ended reports whether the server, or a proxy, has closed an idle connection. The outcome of a call on it would be
// unclear.
func (s *sockets) ended() bool {
	used := s.used()
	return used != nil && dial.Readable(used)
}

// used returns the socket of the session. The driver dials all addresses of a host at once, and closes the others. It is
// nil if no socket was opened here.
func (s *sockets) used() *socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range slices.Backward(s.open) {
		if !one.shut.Load() {
			return one
		}
	}
	if len(s.open) > 0 {
		return s.open[0]
	}
	return nil
}

// sound reports whether the server was reached, and no read or write has failed.
func (s *sockets) sound() bool {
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

// resting reports whether the driver has a socket, and does not wait for the server.
func (s *sockets) resting() bool {
	used := s.used()
	return used != nil && !used.shut.Load() && !used.reading.Load()
}

// roundTrip returns how long the server's greeting took, which costs it next to no work.
func roundTrip(conn *sql.Conn) time.Duration {
	if c := connectionOf(conn); c != nil {
		if used := c.sockets.used(); used != nil {
			return time.Duration(used.firstRead.Load())
		}
	}
	return 0
}

// hostSockets is used for dialers that resolve names themselves.
type hostSockets struct {
	*sockets
	host mssqldb.HostDialer
}

// HostName implements the driver's HostDialer.
func (s *hostSockets) HostName() string { return s.host.HostName() }

// socket limits each read and write, and records how they went.
type socket struct {
	net.Conn
	limit     time.Duration
	limited   atomic.Bool  // the driver sets deadlines itself
	firstRead atomic.Int64 // how long it took, in nanoseconds; 0 before
	reading   atomic.Bool
	shut      atomic.Bool // by this side
	failed    atomic.Bool
	encrypted atomic.Bool
	greeted   func()
	closed    func()
}

// NetConn is for [dial.Readable].
func (s *socket) NetConn() net.Conn { return s.Conn }

func (s *socket) Close() error {
	s.shut.Store(true)
	s.greeted()
	s.closed()
	return s.Conn.Close()
}

// SetDeadline is called by the driver if it has a "connection timeout", except with encrypt=strict.
func (s *socket) SetDeadline(t time.Time) error {
	s.limited.Store(true)
	return s.Conn.SetDeadline(t)
}

// extendDeadline starts the time limit of a read or write.
func (s *socket) extendDeadline() {
	if !s.limited.Load() {
		_ = s.Conn.SetDeadline(time.Now().Add(s.limit)) // the tunnel of a custom dialer may know no deadlines
	}
}

func (s *socket) Read(b []byte) (int, error) {
	s.extendDeadline()
	began := time.Now()
	s.reading.Store(true)
	n, err := s.Conn.Read(b)
	s.reading.Store(false)
	s.firstRead.CompareAndSwap(0, max(1, int64(time.Since(began))))
	if err != nil {
		s.failed.Store(true)
	}
	return n, err
}

// firstTLS is the smallest type of a TLS record. The first byte of a TDS packet, its type, is smaller.
const firstTLS = 20

func (s *socket) Write(b []byte) (int, error) {
	s.greeted()
	s.encrypted.Store(len(b) > 0 && b[0] >= firstTLS)
	s.extendDeadline()
	n, err := s.Conn.Write(b)
	if err != nil {
		s.failed.Store(true)
	}
	return n, err
}

// handshakeError is a login that the driver gave up although the server was reached: it did not accept the server's
// certificate, there was no agreement on encryption, or the server is not an SQL Server. The driver reports the reason
// only as text.
type handshakeError struct{ error }

func (e *handshakeError) Unwrap() error { return e.error }
