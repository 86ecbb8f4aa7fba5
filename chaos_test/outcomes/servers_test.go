package outcomes

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func TestOnPostgres(t *testing.T) { onServers(t, openPostgres) }

func TestOnMySQL(t *testing.T) { onServers(t, openMySQL) }

// unreplicated is for how long a primary takes writes that its failover will lose.
const unreplicated = hold

func openPostgres(t *testing.T, count int) site {
	nodes := []*pgtest.Server{pgtest.Start(t)}
	between := []*proxy.Proxy{replicationTo(t, nodes[0].Address())}
	hosts := []string{nodes[0].Address()}
	var cfg postgres.Config
	if count > 1 {
		nodes = append(nodes, nodes[0].Standby(t, "standby", between[0].Address()))
		between, hosts = append(between, replicationTo(t, nodes[1].Address())), append(hosts, nodes[1].Address())
		cfg.Replicas = []string{nodes[0].DSN(), nodes[1].DSN()}
	}
	dsn := "postgres://postgres@" + strings.Join(hosts, ",") + "/postgres?sslmode=disable&target_session_attrs=read-write"
	st, err := postgres.Open(dsn, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	require.NoError(t, st.EnsureSchema(t.Context()))
	login, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)

	s := withLedger(t, st, stdlib.GetConnector(*login))
	s.refusal = &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "could not serialize access"}
	s.doubt = &pgconn.PgError{Severity: "ERROR", Code: "40003", Message: "statement completion unknown"}
	if old := 0; count > 1 {
		s.failOver = func() {
			next := 1 - old
			between[old].Refuse()
			time.Sleep(unreplicated)
			assert.NoError(t, nodes[old].Kill())
			assert.NoError(t, nodes[next].Promote())
			between[old].Accept()
			assert.NoError(t, nodes[old].Follow(t.Context(), nodes[next], "standby", between[next].Address()))
			old = next
		}
	}
	return s
}

func openMySQL(t *testing.T, count int) site {
	nodes := []*mysqltest.Server{mysqltest.Start(t)}
	between := []*proxy.Proxy{replicationTo(t, nodes[0].Address())}
	database := nodes[0].Database(t)
	var cfg mysql.Config
	if count > 1 {
		nodes = append(nodes, nodes[0].Replica(t, between[0].Address()))
		between = append(between, replicationTo(t, nodes[1].Address()))
		cfg.Replicas = []string{mysqltest.URL(nodes[0].Address(), database), mysqltest.URL(nodes[1].Address(), database)}
	}
	var primary atomic.Int64
	network := fmt.Sprintf("outcomes%p", &primary) // like a host name that a failover moves
	mysqldriver.RegisterDialContext(network, func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", nodes[primary.Load()].Address())
	})
	t.Cleanup(func() { mysqldriver.DeregisterDialContext(network) })
	dsn := "admin@" + network + "(primary)/" + database + "?tls=false"
	st, err := mysql.Open(dsn, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	require.NoError(t, st.EnsureSchema(t.Context()))
	login, err := mysqldriver.ParseDSN(dsn)
	require.NoError(t, err)
	login.Logger = &mysqldriver.NopLogger{}
	connector, err := mysqldriver.NewConnector(login)
	require.NoError(t, err)

	s := withLedger(t, st, connector)
	s.refusal = &mysqldriver.MySQLError{Number: 1213, Message: "Deadlock found when trying to get lock"}
	s.doubt = &mysqldriver.MySQLError{Number: 3100, Message: "Error on observer while running replication hook 'before_commit'"}
	if count > 1 {
		s.failOver = func() {
			old := primary.Load()
			next := 1 - old
			between[old].Refuse()
			time.Sleep(unreplicated)
			assert.NoError(t, nodes[old].Kill())
			assert.NoError(t, nodes[next].Promote(t.Context()))
			primary.Store(next)
			between[old].Accept()
			assert.NoError(t, nodes[old].Follow(t.Context(), nodes[next], between[next].Address()))
		}
	}
	return s
}

// replicationTo returns the path on which a replica reaches a node.
func replicationTo(t *testing.T, address string) *proxy.Proxy {
	p, err := proxy.New(address)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

// withLedger creates the ledger on a real server.
func withLedger(t *testing.T, leases table, connector driver.Connector) site {
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(0) // they would not outlive a failover
	t.Cleanup(func() { _ = db.Close() })
	_, err := db.ExecContext(t.Context(), createLedger)
	require.NoError(t, err)
	return site{table: leases, connector: connector, ledger: func() (entries []int64, _ error) {
		rows, err := db.QueryContext(t.Context(), readLedger)
		if err != nil {
			return nil, err
		}
		defer rows.Close()
		for rows.Next() {
			var entry int64
			if err := rows.Scan(&entry); err != nil {
				return nil, err
			}
			entries = append(entries, entry)
		}
		return entries, rows.Err()
	}}
}
