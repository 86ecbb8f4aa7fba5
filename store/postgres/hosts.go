package postgres

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
	"github.com/aaravsoft/leasehold/store/internal/server"
)

// host is one of the hosts of a connection string. Its name may be the directory of a Unix socket.
type host struct {
	name string
	port uint16
}

func (h host) String() string {
	_, address := pgconn.NetworkAddress(h.name, h.port)
	return address
}

// loginAttempts lists the driver's connection attempts. Most hosts appear twice, with and without TLS.
func loginAttempts(c *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

func hostsOf(c *pgconn.Config) (all []host) {
	for _, a := range loginAttempts(c) {
		if h := (host{a.Host, a.Port}); !slices.Contains(all, h) {
			all = append(all, h)
		}
	}
	return all
}

// useHost restricts a configuration to one of its hosts.
func useHost(c *pgconn.Config, only host) {
	chosen := slices.DeleteFunc(loginAttempts(c), func(a *pgconn.FallbackConfig) bool {
		return host{a.Host, a.Port} != only
	})
	c.Host = chosen[0].Host
	c.Port = chosen[0].Port
	c.TLSConfig = chosen[0].TLSConfig
	c.Fallbacks = chosen[1:]
}

// split returns a separate address for each host, or nil if there is only one host.
func (a *address) split() (each []address) {
	if !severalHosts(a.config.ConnConfig) {
		return nil
	}

	for _, h := range hostsOf(&a.config.ConnConfig.Config) {
		one := *a
		one.config = a.config.Copy()
		useHost(&one.config.ConnConfig.Config, h)
		each = append(each, one)
	}
	return each
}

// openEach implements [server.Primary.Hosts].
func (s *Store) openEach(each []address) (nodes []server.Host) {
	for _, at := range each {
		at.config = at.config.Copy() // open changes the configuration, and the next call needs the original
		p, err := open(&at, 1, false, s.table)
		if err != nil {
			continue // this cannot happen, because the store's own pool has the same settings
		}

		p.replica = true
		p.strict.parent.Store(&s.pool.strict)
		n := node{p, s.sql.readExpiries}
		nodes = append(nodes, server.Host{
			Node:     n,
			Identify: n.Identify,
			Address:  hostsOf(&at.config.ConnConfig.Config)[0].String(),
		})
	}
	return nodes
}

// checkServers makes each login of the pool check the server that it finds, as package hosts describes. A store that has
// asked for a standby grants nothing, so it leaves the choice to the driver.
func (p *pool) checkServers(cfg *pgxpool.Config, at *address, dialer *net.Dialer) {
	all := hostsOf(&cfg.ConnConfig.Config)
	if len(all) > 1 {
		p.hosts = hosts.New(hosts.Config{
			Names:   column(all, host.String),
			Dial:    cfg.ConnConfig.DialFunc,
			Meaning: meaningOf,
			Open: func(ctx context.Context, i int, dial hosts.Dial) (hosts.Session, error) {
				c := cfg.ConnConfig.Config.Copy()
				if err := at.readSecrets(ctx, c); err != nil {
					return hosts.Session{}, err
				}
				useHost(c, all[i])
				return p.openForScan(ctx, c, dial)
			},
		})
	}

	var single hosts.Single
	prepare := cfg.BeforeConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error { // c is a copy for this login
		if err := prepare(ctx, c); err != nil {
			return err
		}

		if p.target.wantsStandby() {
			c.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
				conn.CustomData()[forReading] = true
				return p.requestKeepalives(ctx, conn)
			}
			return nil
		}

		if p.hosts == nil {
			c.ValidateConnect = p.admitBy(single.Admit)
			return nil
		}

		route, err := p.hosts.Choose(ctx)
		if err != nil {
			return err
		}

		useHost(&c.Config, all[route.Host])
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			return p.dial(ctx, dialer, route, network, address)
		}

		c.ValidateConnect = p.admitBy(route.Admit)
		c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
			socketOf(conn).loggedIn()
			return nil
		}
		return nil
	}
}

// Acquire takes a connection from the driver's pool. If the login to the chosen host fails, Acquire tries once more, after a
// new scan of the hosts.
func (p *pool) Acquire(ctx context.Context) (*pgxpool.Conn, error) {
	if !p.own {
		p.paceLogins(ctx)
		return p.borrow(ctx)
	}

	conn, err := p.Pool.Acquire(ctx)

	//nolint:errorlint // the error of a scan wraps this type too, and must not start another scan
	if _, failed := err.(*pgconn.ConnectError); failed && p.hosts != nil && !p.target.wantsStandby() {
		p.hosts.Doubt()
		return p.Pool.Acquire(ctx)
	}
	return conn, err
}

// describe identifies the server of a new connection, and applies target_session_attrs to a read-only one.
func (p *pool) describe(ctx context.Context, conn *pgconn.PgConn) (hosts.Node, error) {
	id, err := p.identify(ctx, conn)
	if err != nil {
		return hosts.Node{}, postLoginError{err, !p.target.severalHosts}
	}
	if id.Role == hosts.Replica {
		id.Refusal = p.validate(ctx, conn)
	}
	if !id.Standby && errors.Is(id.Refusal, pgconn.ErrReadOnlyConnection) {
		id.Refusal = p.explainReadOnlyPrimary(id.Refusal)
	}
	return id.Node, nil
}

// explainReadOnlyPrimary adds a remedy to the refusal of a primary whose sessions are read-only, as they often are for a
// monitoring role. With one host, [notPrimary] has the remedy.
//
// The store does not simply use such a primary for reads, because it may be the retired side of a blue/green switch.
func (p *pool) explainReadOnlyPrimary(refusal error) error {
	if !p.target.severalHosts {
		return refusal
	}

	remedy := "if this is the primary, check default_transaction_read_only"
	if !p.target.writes.Load() {
		remedy += "; a program that only reads may set target_session_attrs=primary"
	}
	return fmt.Errorf("%w (%s)", refusal, remedy)
}

// admitBy returns a check that accepts a new connection if admit accepts its server.
func (p *pool) admitBy(admit func(hosts.Node) error) pgconn.ValidateConnectFunc {
	return func(ctx context.Context, conn *pgconn.PgConn) error {
		n, err := p.describe(ctx, conn)
		if err != nil {
			return err
		}
		if n.Refusal != nil {
			return n.Refusal
		}
		if err := admit(n); err != nil {
			return postLoginError{error: err}
		}
		return nil
	}
}

// openForScan does most of the work of [hosts.Config.Open]. The name of a host may resolve to several servers. The
// driver tries one after the other until one is usable, and if none is, the last one stands for the host.
func (p *pool) openForScan(ctx context.Context, c *pgconn.Config, dial hosts.Dial) (hosts.Session, error) {
	var mu sync.Mutex // the driver also dials on a goroutine of its own, to cancel the query of a broken connection
	var n hosts.Node
	var dialed, refused string
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		mu.Lock()
		dialed = address
		again := address == refused
		refusal := n.Refusal
		mu.Unlock()

		if again { // the driver would try a standby again without TLS
			return nil, refusal
		}
		return dial(ctx, network, address)
	}

	c.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		found, err := p.describe(ctx, conn)
		if err != nil {
			return err
		}

		mu.Lock()
		defer mu.Unlock()

		n = found
		if n.Refusal != nil {
			refused = dialed
		}
		return n.Refusal
	}

	conn, err := pgconn.ConnectConfig(ctx, c)
	switch {
	case err != nil && n.Refusal != nil:
		return hosts.Session{Node: n, Close: func() {}}, nil //nolint:nilerr // the node carries the refusal
	case err != nil:
		return hosts.Session{}, singleLineError{err}
	}

	return hosts.Session{
		Node:   n,
		Commit: func(ctx context.Context) error { return p.testCommit(ctx, conn) },
		Read:   conn.Ping,
		Close:  func() { _ = conn.Close(p.life) },
	}, nil
}

// prepareRead lets a read choose its host like a write, if its caller is going to write.
func (s *Store) prepareRead(ctx context.Context) {
	if call.IsBeforeWrite(ctx) {
		s.pool.requirePrimary()
		s.pool.hosts.AllowCommits()
	}
}

// testCommitSQL returns a change for which the primary waits in the same way as for a grant. It changes nothing on a
// logical subscriber of the lock table, which is a replica although it accepts writes.
func testCommitSQL(t table, name string) string {
	return fmt.Sprintf(`SELECT `+durable+`;
INSERT INTO %[1]s (name, owner, acquired, renewed, expires)
SELECT '%[2]s', 'probe', now(), now(), now()
WHERE NOT EXISTS (
	SELECT
	FROM pg_subscription_rel
	WHERE srrelid = to_regclass(%[3]s)
);
DELETE FROM %[1]s
WHERE name = '%[2]s'`, t, name, literal(t.String()))
}

// testCommit implements [hosts.Session.Commit]. If the server refuses the statement for any reason, the test passes
// merely because the server has responded. Only a serialization failure is first retried, at READ COMMITTED.
//
// A refusal, such as a missing privilege or a lock timeout, comes before the wait for the standbys, so it does not show
// that the primary has lost them. The primary may still commit for other users, or a moment later. If the test failed, a
// scan would overlook one side of a split brain and grant locks on the other side.
func (p *pool) testCommit(ctx context.Context, conn *pgconn.PgConn) error {
	name := fmt.Sprint("leasehold/probe/", rand.Uint64()) // a random name keeps tests from waiting for each other
	change := testCommitSQL(p.table, name)
	err := conn.Exec(ctx, change).Close()
	if code(err) == notSerializable { // at SERIALIZABLE, the tests of several processes conflict despite their names
		err = conn.Exec(ctx, readCommittedSQL+";\n"+change).Close()
	}

	switch {
	case err != nil && mayBeApplied(err):
		return err
	case conn.CustomData()[localCommit] != nil:
		return errLocalCommit
	}
	return nil
}

// diagnosed is a Store whose renewals allow no test commits. A diagnosis measures the latency by renewing a lease that
// does not exist, and must change nothing.
type diagnosed struct{ *Store }

func (d diagnosed) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return d.renew(ctx, claims)
}
