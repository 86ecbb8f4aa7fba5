package mssql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

const (
	// dialLimit is the timeout of a dial. It is short enough to leave time for the host's next IP address, or for the
	// failover partner.
	dialLimit = 5 * time.Second

	// readLimit is how long a server may be silent. Microsoft recommends 30 seconds for a login to Azure SQL.
	readLimit = 30 * time.Second

	// loginLimit is the timeout of a whole login. It is long because Microsoft Entra ID may prompt a person for a
	// password and a second factor.
	loginLimit = 5 * time.Minute
)

// connector is a [driver.Connector] whose logins can be canceled. The driver may ignore its context and wait forever
// for a silent server. So the connector opens the sockets itself, sets a deadline on each read, and closes the sockets
// to abort a login.
type connector struct {
	login     func(context.Context, *sockets) (driver.Conn, error)
	base      driver.Connector // used only by the Driver method
	dialer    mssqldb.Dialer
	dialLimit time.Duration
	readLimit time.Duration

	customDialer bool // dialer comes from the application

	open   registry[*socket]  // all open sockets, for Close
	logins registry[*sockets] // the running logins
}

var _ io.Closer = (*connector)(nil)

func newConnector(base driver.Connector, login func(context.Context, *sockets) (driver.Conn, error)) *connector {
	return &connector{login: login, base: base, dialer: dial.Dialer(), dialLimit: dialLimit, readLimit: readLimit}
}

// limitBy applies the timeouts that a connection string sets, and returns c.
func (c *connector) limitBy(config msdsn.Config) *connector {
	c.readLimit = cmp.Or(config.ConnTimeout, c.readLimit)
	if config.Parameters[msdsn.DialTimeout] != "" {
		c.dialLimit = cmp.Or(config.DialTimeout, c.dialLimit)
	}
	return c
}

// Driver implements [driver.Connector].
func (c *connector) Driver() driver.Driver { return c.base.Driver() }

// Connect implements [driver.Connector].
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, loginLimit, fmt.Errorf("no login within %v", loginLimit))
	defer cancel()

	sockets := &sockets{connector: c}
	c.logins.add(sockets)
	defer c.logins.remove(sockets)

	// Closing the sockets interrupts whatever the driver is doing.
	stop := context.AfterFunc(ctx, sockets.close)
	conn, err := c.login(ctx, sockets)
	interrupted := !stop()
	if interrupted && err == nil {
		_ = conn.Close() // the login succeeded at the very moment of the timeout
		err = context.Cause(ctx)
	}
	if err == nil {
		if own, ok := conn.(*mssqldb.Conn); ok {
			conn = &connection{Conn: own, sockets: sockets, prepared: usages{}}
		}
		return conn, nil
	}

	sockets.close() // the driver may have left some open
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%w: %w", context.Cause(ctx), err)
	case sockets.networkWorked():
		return nil, &handshakeError{err}
	}
	return nil, err
}

// waitsForToken reports whether a login has reached the server and is now waiting for something other than the server.
// That can only be an access token, for which a person may be typing a password.
func (c *connector) waitsForToken() bool {
	return slices.ContainsFunc(c.logins.all(), (*sockets).idle)
}

// Close interrupts all calls that are still waiting for the server. database/sql calls it when the pool is closed.
func (c *connector) Close() error {
	for _, s := range c.open.all() {
		_ = s.Close()
	}
	return nil
}

// registry is a set that is safe for concurrent use. The zero value is empty.
type registry[T comparable] struct {
	mu  sync.Mutex
	set map[T]struct{}
}

func (r *registry[T]) add(element T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.set == nil {
		r.set = map[T]struct{}{}
	}
	r.set[element] = struct{}{}
}

func (r *registry[T]) remove(element T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.set, element)
}

func (r *registry[T]) all() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.set))
}

// open creates a pool for a connection string.
func (a *address) open(t table, cfg sqlpool.Config) *pool {
	var worked atomic.Bool // a login has succeeded, so errors need no hint about the connection string
	login := func(ctx context.Context, s *sockets) (driver.Conn, error) {
		c, err := a.connector(ctx)
		if err != nil {
			return nil, err
		}

		c.Dialer = s

		conn, err := c.Connect(ctx)
		if err == nil {
			worked.Store(true)
		} else if !worked.Load() {
			err = a.explain(err)
		}
		return conn, err
	}

	own := newConnector(mssqldb.NewConnectorConfig(a.config), login).limitBy(a.config)
	return newPool(own, t, cfg)
}

// connect wraps a connector that the application has provided, so that its logins can be canceled. It opens no
// connection yet.
func connect(base *mssqldb.Connector) *connector {
	var hello sync.Mutex // protects the TLS configuration that the logins share; see [sockets.hello]
	own := newConnector(base, func(ctx context.Context, s *sockets) (driver.Conn, error) {
		s.hello = &hello
		c := *base
		c.Dialer = s
		if host, ok := base.Dialer.(mssqldb.HostDialer); ok {
			c.Dialer = &hostSockets{sockets: s, host: host}
		}
		return c.Connect(ctx)
	})

	// A custom dialer may have to set up a tunnel, so only the driver's "dial timeout" limits it.
	if base.Dialer != nil {
		own.dialer = base.Dialer
		own.customDialer = true
		own.dialLimit = loginLimit
	}
	return own
}
