package postgres_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/situations"
	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func TestSituations(t *testing.T) {
	t.Parallel()
	situations.Test(t, situations.Server{
		Blocks: map[string]situations.Block{
			"a row":     {Statements: "SELECT FROM leasehold.leases WHERE name = 'job' FOR KEY SHARE", Remedy: "roll it back"},
			"the table": {Statements: "LOCK TABLE leasehold.leases IN SHARE MODE", Table: true, Silent: true},
		},
		Run: func(t *testing.T, name string, f func(*testing.T, situations.Site)) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				f(t, newSite(t))
			})
		},
	})
}

// TestFleet does not run in parallel, because its 40 logins after a stall must not compete with other tests for the CPU.
// If calls hang for half a second longer, each store rightly opens a third session for its releases.
func TestFleet(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	newFleet(t).Test(t, situations.Pool{})
}

func TestRecovery(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	t.Parallel()
	for _, cell := range append(situations.Selection(), situations.DefaultPgxPool()) {
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			newFleet(t).Recover(t, cell)
		})
	}
}

func newFleet(t *testing.T) situations.Fleet {
	server := pgtest.Start(t, "max_connections = 100", "synchronous_commit = on")
	require.NoError(t, ready(t, server.DSN(), postgres.Config{}).Close())
	grants, err := postgres.Grants(postgres.Config{}, "app")
	require.NoError(t, err)
	exec(t, server.DSN(), "CREATE ROLE app LOGIN; CREATE TABLE pay (id int); GRANT INSERT ON pay TO app;"+grants)
	app := as(server.DSN(), "app")
	db, err := sql.Open("pgx", app)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	network := situations.StartProxy(t, server.Address())
	remote := change(app, func(u *url.URL) { u.Host = network.Address() })
	borrow := func(size int) situations.Store {
		cfg, err := pgxpool.ParseConfig(with(remote, "application_name", "leasehold"))
		require.NoError(t, err)
		cfg.MaxConns = int32(size)
		loseCancelRequests(t, cfg)
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		st, err := postgres.New(pool, postgres.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, st.Close()) })
		return st
	}
	return situations.Fleet{
		Open: func(pool situations.Pool) situations.Store {
			if pool.Borrowed {
				return borrow(cmp.Or(pool.MaxConns, 16))
			}
			return open(t, remote, postgres.Config{MaxConns: pool.MaxConns})
		},
		Proxy:     network,
		DB:        db,
		KeepAlive: dial.DeadAfter,
		Sessions: func() int {
			count, err := server.Ask(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'leasehold'")
			require.NoError(t, err)
			n, err := strconv.Atoi(count)
			require.NoError(t, err)
			return n
		},
		Bystander: func() error {
			conn, err := pgx.Connect(t.Context(), app)
			if err != nil {
				return err
			}
			defer conn.Close(t.Context())
			_, err = conn.Exec(t.Context(), "INSERT INTO pay VALUES (1)")
			return err
		},
		StallCommits: func() func() {
			require.NoError(t, server.Set("synchronous_standby_names", "absent"))
			return func() { require.NoError(t, server.Set("synchronous_standby_names", "")) }
		},
		Restart: func() {
			require.NoError(t, server.Stop())
			require.NoError(t, server.Up())
		},
	}
}

// newSite creates a database, because the server counts connections for each database.
func newSite(t *testing.T) situations.Site {
	shared := pgtest.Shared(t)
	database := newDatabase(t, shared)
	dsn, observer := onDatabase(shared, database), begin(t, home{dsn: shared})
	script, err := postgres.Schema(postgres.Config{})
	require.NoError(t, err)
	exec(t, dsn, script+"CREATE TABLE pay (id int)")
	hold := func(statement string) string {
		s := begin(t, home{dsn: dsn})
		s.exec(statement)
		return fmt.Sprintf("pg_terminate_backend(%d)", s.conn.PgConn().PID())
	}
	return situations.Site{
		Open: func() situations.Store { return open(t, dsn, postgres.Config{}) },
		OpenRemote: func() (situations.Store, situations.Network) {
			var network situations.Network
			remote := change(dsn, func(u *url.URL) { u.Host, network = situations.Proxy(t, u.Host) })
			return postgres.KeepSurplus(open(t, remote, postgres.Config{})), network
		},
		OpenIdle:        func(maxIdle time.Duration) situations.Store { return postgres.OpenIdle(t, dsn, maxIdle) },
		OpenUnknownUser: func() situations.Store { return open(t, as(dsn, "unknown"), postgres.Config{}) },
		Settle:          func(s situations.Store) { postgres.Settle(s.(*postgres.Store)) },
		Backdate: func(name string, by time.Duration) {
			exec(t, dsn, fmt.Sprintf("UPDATE leasehold.leases SET acquired = acquired - '%.0f s'::interval, expires = expires - '%.0[1]f s'::interval WHERE name = '%s'", by.Seconds(), name))
		},
		Connections: func() int {
			return observer.count("SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND application_name = 'leasehold'", database)
		},
		Cut: func() int { // version 13 has no such column
			return observer.count("SELECT coalesce((to_jsonb(d) ->> 'sessions_abandoned')::int, 0) FROM pg_stat_database AS d WHERE datname = $1", database)
		},
		Bystander: func() string { return hold("INSERT INTO pay VALUES (1)") },
		Hold:      hold,
	}
}
