package postgres

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/store/internal/hosts"
	"github.com/aaravsoft/leasehold/store/internal/server"
)

// host is one of the hosts of a connection string. Its name may be the folder of a socket.
type host struct {
	name string
	port uint16
}

func (h host) String() string {
	_, address := pgconn.NetworkAddress(h.name, h.port)
	return address
}

// loginAttempts lists what the driver tries for a login. Most hosts come twice, with and without TLS.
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

// useHosts makes a login try only these of its hosts, in this order.
func useHosts(c *pgconn.Config, order ...host) {
	var chosen []*pgconn.FallbackConfig
	for _, h := range order {
		chosen = append(chosen, slices.DeleteFunc(loginAttempts(c), func(a *pgconn.FallbackConfig) bool { return host{a.Host, a.Port} != h })...)
	}
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = chosen[0].Host, chosen[0].Port, chosen[0].TLSConfig, chosen[1:]
}

// split returns an address for each host, if there are several.
func (a *address) split() (each []address) {
	if !severalHosts(a.config.ConnConfig) {
		return nil
	}
	for _, h := range hostsOf(&a.config.ConnConfig.Config) {
		one := *a
		one.config = a.config.Copy()
		useHosts(&one.config.ConnConfig.Config, h)
		each = append(each, one)
	}
	return each
}

// openEach is [server.Primary.Hosts].
func (s *Store) openEach(each []address) (nodes []server.Replica) {
	for _, at := range each {
		at.config = at.config.Copy()                            // for the next call
		if p, err := open(&at, 1, false, s.table); err == nil { // the store's own pool has the same settings
			p.replica = true
			nodes = append(nodes, server.Replica{Node: node{p, s.sql.look}, Address: hostsOf(&at.config.ConnConfig.Config)[0].String()})
		}
	}
	return nodes
}

// followPrimary lets the pool leave a host that has stopped committing: see package hosts. The driver would choose it for
// as long as it accepts logins.
func (p *pool) followPrimary(cfg *pgxpool.Config, at *address, dialer *net.Dialer) {
	all := hostsOf(&cfg.ConnConfig.Config)
	list := hosts.New(column(all, host.String), cfg.ConnConfig.DialFunc, func(ctx context.Context, i int, dial hosts.Dial) error {
		c := cfg.ConnConfig.Config.Copy()
		if err := at.readSecrets(ctx, c); err != nil {
			return err
		}
		useHosts(c, all[i])
		c.DialFunc = dial
		return p.probe(ctx, c)
	})
	prepare := cfg.BeforeConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error { // c is a copy for this login
		err := prepare(ctx, c)
		p.route(&c.Config, dialer, all, list.Visits())
		return err
	}
}

// route makes a login try the hosts in the order of the visits, and ties each of its sockets to the visit of its host.
func (p *pool) route(c *pgconn.Config, dialer *net.Dialer, all []host, visits []*hosts.Visit) {
	var order []host
	byAddress := map[string]*hosts.Visit{}
	for _, v := range visits {
		order, byAddress[all[v.Host].String()] = append(order, all[v.Host]), v
	}
	useHosts(c, order...)
	lookUp := c.LookupFunc
	c.LookupFunc = func(ctx context.Context, name string) ([]string, error) { // the driver dials only after the last one
		ips, err := lookUp(ctx, name)
		for i, h := range order {
			for _, ip := range ips {
				if h.name == name {
					byAddress[host{ip, h.port}.String()] = visits[i]
				}
			}
		}
		return ips, err
	}
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return p.dial(ctx, dialer, byAddress[address], network, address)
	}
	c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		socketOf(conn).loggedIn()
		return nil
	}
}

// probeSQL commits a change, for which the primary waits as long as for a grant.
const probeSQL = `SELECT ` + durable + `; INSERT INTO %[1]s (name, owner, acquired, renewed, expires) VALUES ('%[2]s', 'probe', now(), now(), now());
DELETE FROM %[1]s WHERE name = '%[2]s'`

// probe is the rest of a [hosts.Probe]. If the server refuses the statement, as for a user who only reads, the login has to
// do as a proof.
func (p *pool) probe(ctx context.Context, c *pgconn.Config) error {
	conn, err := pgconn.ConnectConfig(ctx, c)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	name := fmt.Sprint("leasehold/probe/", rand.Uint64()) //nolint:gosec // so that probes do not wait for each other
	if err := conn.Exec(ctx, fmt.Sprintf(probeSQL, p.table, name)).Close(); err != nil && unanswered(err) {
		return err
	}
	return nil
}
