package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

// socket is a network connection that is closed when the pool closes or leaves its host, even if the driver is still
// using it.
type socket struct {
	net.Conn
	route       *hosts.Route // nil if the pool never leaves this host
	loggedIn    func()       // tells the route that the connection attempt is over
	stopClosing func()       // stops the pool and the route from closing the socket
}

// NetConn is for [dial.Readable].
func (s *socket) NetConn() net.Conn { return s.Conn }

func (s *socket) Close() error {
	s.loggedIn()
	s.stopClosing()
	return s.Conn.Close()
}

// socketOf returns the socket of a connection, or the zero socket if the connection belongs to the application's pool.
func socketOf(conn *pgconn.PgConn) socket {
	raw := conn.Conn()
	if encrypted, ok := raw.(*tls.Conn); ok {
		raw = encrypted.NetConn()
	}
	if s, ok := raw.(*socket); ok {
		return *s
	}
	return socket{}
}

func (p *pool) dial(ctx context.Context, dialer *net.Dialer, route *hosts.Route, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stopCanceling := p.onCloseOrLeave(route, cancel)
	defer stopCanceling()

	loggedIn := sync.OnceFunc(route.Watch())
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		loggedIn()
		if errors.Is(err, context.Canceled) && route.Left() != nil { // the store has canceled the dial, not the caller
			return nil, route.Left()
		}
		return nil, err
	}

	stopClosing := p.onCloseOrLeave(route, func() { _ = conn.Close() })
	return &socket{Conn: conn, route: route, loggedIn: loggedIn, stopClosing: stopClosing}, nil
}

// onCloseOrLeave calls end when the pool is closed, or leaves the host.
func (p *pool) onCloseOrLeave(route *hosts.Route, end func()) (stop func()) {
	stopOnClose := context.AfterFunc(p.life, end)
	stopOnLeave := route.OnLeave(end)
	return func() {
		stopOnClose()
		stopOnLeave()
	}
}
