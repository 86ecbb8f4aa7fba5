package tds

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/memnet"
)

// Encryption says whether a server supports TLS.
type Encryption uint8

// The encryption settings.
const (
	// EncryptionOffered encrypts what the client asks for: by default only the login, as SQL Server does.
	EncryptionOffered  Encryption = iota
	EncryptionRequired            // the whole session is always encrypted
	EncryptionMissing             // nothing is ever encrypted
)

// Options describes a server. The zero value works.
type Options struct {
	Encryption Encryption

	// NegativeSerial gives the certificate a negative serial number, as older versions of SQL Server often do. A client
	// must then trust the certificate without checking it.
	NegativeSerial bool

	// Network, if any, is where the server listens instead of on a real port: for tests in fake time.
	Network *memnet.Network
}

// Server is a TDS server on a port of 127.0.0.1, or of a network in memory.
type Server struct {
	handler   Handler
	options   Options
	authority []byte
	tls       *tls.Config
	addr      netip.AddrPort

	running sync.WaitGroup
	faults  faults

	accepted, logins, requests, attentions, resets atomic.Int64
	transactions                                   atomic.Uint64

	mu       sync.Mutex
	listener net.Listener // nil while connections are refused
	port     *port        // nil: the server is in a network in memory
	conns    map[ConnID]*conn
	closed   bool
}

// New starts a server. Like httptest, it panics if that fails.
func New(handler Handler, options Options) *Server {
	s := &Server{handler: handler, options: options, conns: map[ConnID]*conn{}}
	authority, certificate := newCertificate()
	if options.NegativeSerial {
		negateSerial(certificate.Certificate[0])
	}
	s.authority = authority
	s.tls = &tls.Config{
		Certificates:           []tls.Certificate{certificate},
		MinVersion:             tls.VersionTLS12,
		SessionTicketsDisabled: true, // after the handshake the server may only send responses
	}
	if options.Network != nil {
		listener := options.Network.Listen()
		s.addr = netip.MustParseAddrPort(listener.Addr().String())
		s.open(listener)
		return s
	}
	var err error
	if s.port, err = reserve(); err != nil {
		panic(fmt.Sprintf("tds: %v", err))
	}
	s.addr = s.port.addr
	s.Listen()
	return s
}

// Listen takes connections at a port of the network, or of 127.0.0.1 if there is none. It panics if that is impossible.
func Listen(network *memnet.Network) net.Listener {
	if network != nil {
		return network.Listen()
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(fmt.Sprintf("tds: %v", err))
	}
	return listener
}

// open starts accepting connections.
func (s *Server) open(listener net.Listener) {
	s.listener = listener
	s.running.Go(func() { s.accept(listener) })
}

// Listen accepts connections, also again after Refuse, at the same port.
func (s *Server) Listen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != nil || s.closed {
		return
	}
	if s.options.Network != nil {
		s.open(s.options.Network.ListenAt(s.addr))
		return
	}
	listener, err := s.port.listen()
	if err != nil {
		panic(fmt.Sprintf("tds: %v", err))
	}
	s.open(listener)
}

// Refuse makes the port refuse new connections. Existing ones stay open.
func (s *Server) Refuse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener == nil {
		return
	}
	// Until a new child process executes its program, it has a copy of the listener, which accepts connections.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	_ = s.listener.Close()
	s.listener = nil
}

func (s *Server) accept(listener net.Listener) {
	for {
		socket, err := listener.Accept()
		if err != nil {
			return // Refuse or Close
		}
		s.serve(socket, "")
	}
}

// Adopt serves a connection that another listener has accepted. via becomes Login.Via. If the server refuses
// connections, it resets this one.
func (s *Server) Adopt(socket net.Conn, via string) { s.serve(socket, via) }

func (s *Server) serve(socket net.Conn, via string) {
	c := newConn(s, ConnID(s.accepted.Add(1)), socket)
	c.via = via
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener == nil || s.closed { // refused, even if it was accepted before Refuse
		c.kill(RST)
		return
	}
	s.conns[c.id] = c
	s.running.Go(c.run)
}

// Close ends all connections and waits until all sessions are closed.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true // from now on serve adds no connection to s.conns
	if s.listener != nil {
		_ = s.listener.Close()
		s.listener = nil
	}
	if s.port != nil {
		s.port.release()
	}
	s.mu.Unlock()
	s.CloseConns(Match{}, FIN)
	s.running.Wait()
}

func (s *Server) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
}

// Addr returns the server's address.
func (s *Server) Addr() netip.AddrPort { return s.addr }

// Authority returns the PEM certificate of the authority that signed the server's certificate. The server's certificate
// is valid for 127.0.0.1, ::1 and localhost.
func (s *Server) Authority() []byte { return slices.Clone(s.authority) }

// DSN returns a connection string for the driver. Parameters look like "encrypt=disable&database=locks".
func (s *Server) DSN(user, password, parameters string) string {
	dsn := url.URL{Scheme: "sqlserver", User: url.UserPassword(user, password), Host: s.addr.String(), RawQuery: parameters}
	return dsn.String()
}

// Inject adds a fault. It panics if the effect is not possible at the place.
func (s *Server) Inject(f Fault) *Switch { return s.faults.inject(f) }

// CloseConns ends the matching connections and returns their number.
func (s *Server) CloseConns(m Match, how Ending) int { return s.closeConns(m, how, (*conn).isOpen) }

// CloseIdle ends the matching connections that are logged in and have no running request, as a failover ends a client's
// pooled connections.
func (s *Server) CloseIdle(m Match, how Ending) int { return s.closeConns(m, how, (*conn).isIdle) }

func (s *Server) closeConns(m Match, how Ending, eligible func(*conn) bool) int {
	n := 0
	for _, c := range s.list() {
		if eligible(c) && m.agrees(c.subject()) {
			c.kill(how)
			n++
		}
	}
	return n
}

// list returns the connections, oldest first.
func (s *Server) list() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns := make([]*conn, 0, len(s.conns))
	for _, c := range s.conns {
		conns = append(conns, c)
	}
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	return conns
}

// Conn describes a connection.
type Conn struct {
	ID     ConnID
	Login  Login // without the password; zero before the login
	Idle   bool  // logged in, without a running request
	HungUp bool  // the client has closed it, but its last request may still be held or running
}

// Conns returns the open connections, oldest first.
func (s *Server) Conns() []Conn {
	var list []Conn
	for _, c := range s.list() {
		list = append(list, Conn{ID: c.id, Login: c.subject().Login, Idle: c.isIdle(), HungUp: c.ctx.Err() != nil})
	}
	return list
}

// Stats has counters since the start of the server, except Open.
type Stats struct {
	Accepted   int64 // TCP connections
	Open       int64 // connections that are open now
	Logins     int64 // successful logins
	Requests   int64 // batches, RPCs and transaction requests read: round trips
	Attentions int64
	Resets     int64 // requests with the reset bit
}

// Stats returns the counters. To count the requests of one Match, inject a fault AtRequest with the zero Effect.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open := len(s.conns)
	s.mu.Unlock()
	return Stats{Accepted: s.accepted.Load(), Open: int64(open), Logins: s.logins.Load(), Requests: s.requests.Load(),
		Attentions: s.attentions.Load(), Resets: s.resets.Load()}
}
