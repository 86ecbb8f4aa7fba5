package main

import (
	"database/sql"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// setup is a database with a lock table, for the tests of doctor.
type setup struct {
	dsn    string
	flags  []string
	repair func() // nil if the database is healthy

	admin  *sql.DB
	table  string
	key    string // the column with the names
	expire string // the assignments that make a row expire
}

func (s *setup) tool(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	env := []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + s.dsn}
	code, out, errs := inProcess(t, env, slices.Concat(s.flags, args)...)
	return code, errs + out
}

func (s *setup) exec(t *testing.T, statement string) {
	t.Helper()
	_, err := s.admin.ExecContext(t.Context(), statement)
	require.NoError(t, err)
}

// names returns the names of all rows, including hidden and expired ones.
func (s *setup) names(t *testing.T) (names []string) {
	rows, err := s.admin.QueryContext(t.Context(), "SELECT "+s.key+" FROM "+s.table)
	require.NoError(t, err)
	defer rows.Close()

	for rows.Next() {
		var name string
		require.NoError(t, rows.Scan(&name))
		names = append(names, name)
	}
	require.NoError(t, rows.Err())
	return names
}

func (s *setup) confirmOn(primary, replica string) {
	s.flags = []string{"--replica", primary, "--replica", replica}
}

func withSchema(t *testing.T, s *setup) *setup {
	t.Cleanup(func() { s.admin.Close() })
	code, said := s.tool(t, "schema", "--apply")
	require.Zero(t, code, said)
	return s
}

func sqliteSetup(t *testing.T) *setup {
	path := filepath.Join(t.TempDir(), "leases.db")
	require.NoError(t, must(sqlite.Open(path)).Close())

	admin := must(sql.Open("sqlite", path))
	t.Cleanup(func() { admin.Close() })
	return &setup{
		dsn:    "sqlite:" + path,
		admin:  admin,
		table:  "leases",
		key:    "name",
		expire: "expires = acquired, boot_expires = 0",
	}
}

func sqliteWithTrigger(t *testing.T) *setup {
	s := sqliteSetup(t)
	s.exec(t, "CREATE TRIGGER refuses BEFORE INSERT ON leases BEGIN SELECT RAISE(ABORT, 'not today'); END")
	s.repair = func() { s.exec(t, "DROP TRIGGER refuses") }
	return s
}

func postgresSetup(t *testing.T) *setup { return setupOnPostgres(t, pgtest.Start(t)) }

func setupOnPostgres(t *testing.T, server *pgtest.Server) *setup {
	return withSchema(t, &setup{
		dsn:    server.DSN(),
		admin:  stdlib.OpenDB(*must(pgx.ParseConfig(server.DSN()))),
		table:  "leasehold.leases",
		key:    "name",
		expire: "expires = acquired",
	})
}

func postgresPooled(mode string) func(*testing.T) *setup {
	return func(t *testing.T) *setup {
		server := pgtest.Start(t)
		s := setupOnPostgres(t, server)
		s.dsn = server.BouncerInMode(t, mode)
		return s
	}
}

func postgresWithDeadHost(t *testing.T) *setup {
	server := pgtest.Start(t)
	s := setupOnPostgres(t, server)

	dead := must(proxy.New(server.Address()))
	t.Cleanup(dead.Close)
	dead.Refuse()

	s.dsn = strings.Replace(s.dsn, server.Address(), dead.Address()+","+server.Address(), 1)
	return s
}

func postgresWithPausedReplica(t *testing.T) *setup {
	primary := pgtest.Start(t)
	s := setupOnPostgres(t, primary)
	standby := primary.Standby(t, "b", "")
	s.confirmOn(primary.DSN(), standby.DSN())

	code, said := s.tool(t, "run", "caught up", "--wait", "1m", "--", "true")
	require.Zero(t, code, said)

	must(standby.Ask(t.Context(), "SELECT pg_wal_replay_pause()::text"))
	s.repair = func() { must(standby.Ask(t.Context(), "SELECT pg_wal_replay_resume()::text")) }
	return s
}

func postgresWithoutStandby(t *testing.T) *setup {
	primary := pgtest.Start(t)
	s := setupOnPostgres(t, primary)
	s.waitForAbsentStandby(t, primary)
	return s
}

// postgresWithOtherStandby has as many standbys as a commit needs, so only a write shows that none of them counts.
func postgresWithOtherStandby(t *testing.T) *setup {
	primary := pgtest.Start(t)
	s := setupOnPostgres(t, primary)
	primary.Standby(t, "b", "")
	awaitResult(t, primary, "SELECT state FROM pg_stat_replication", "streaming")
	s.waitForAbsentStandby(t, primary)
	return s
}

// waitForAbsentStandby makes the commits of primary wait until the repair.
func (s *setup) waitForAbsentStandby(t *testing.T, primary *pgtest.Server) {
	set := func(names string) {
		require.NoError(t, primary.Set("synchronous_standby_names", names))
		awaitResult(t, primary, "SHOW synchronous_standby_names", names)
		s.exec(t, "CHECKPOINT") // the setting takes effect when the checkpointer has read it
	}
	set("absent")
	s.repair = func() { set("") }
}

func awaitResult(t *testing.T, server *pgtest.Server, query, want string) {
	t.Helper()
	require.Eventually(t, func() bool {
		got, err := server.Ask(t.Context(), query)
		return err == nil && got == want
	}, time.Minute, 10*time.Millisecond, query)
}

func mysqlSetup(t *testing.T) *setup {
	server := mysqltest.Shared(t)
	return setupOnMySQL(t, server, server.Database(t))
}

func setupOnMySQL(t *testing.T, server *mysqltest.Server, database string) *setup {
	return withSchema(t, &setup{
		dsn:    mysqltest.URL(server.Address(), database),
		admin:  must(sql.Open("mysql", mysqltest.DSN(server.Address(), database))),
		table:  "leasehold_leases",
		key:    "name",
		expire: "expires = acquired",
	})
}

func mysqlWithoutInsert(t *testing.T) *setup {
	server := mysqltest.Shared(t)
	name := server.Database(t)
	s := setupOnMySQL(t, server, name)
	grant := func(permissions string) {
		must(server.Ask(t.Context(), "GRANT "+permissions+" ON "+name+".* TO "+name))
	}

	must(server.Ask(t.Context(), "CREATE USER "+name))
	grant("SELECT, UPDATE, DELETE")
	s.dsn = "mysql://" + name + "@" + server.Address() + "/" + name
	s.repair = func() { grant("INSERT") }
	return s
}

func mysqlWithStalledReplica(t *testing.T) *setup {
	primary := mysqltest.Start(t)
	replica := primary.Replica(t, "")
	database := primary.Database(t)
	s := setupOnMySQL(t, primary, database)
	s.confirmOn(s.dsn, mysqltest.URL(replica.Address(), database))
	require.NoError(t, replica.CatchUp(t.Context(), primary))

	resume, err := replica.Stall(t.Context())
	require.NoError(t, err)
	s.repair = func() { require.NoError(t, resume()) }
	return s
}

func sqlServerSetup(t *testing.T) *setup {
	return setupOnSQLServer(t, simtest.Run(t, mssqlsim.Options{}).DSN())
}

func setupOnSQLServer(t *testing.T, dsn string) *setup {
	return withSchema(t, &setup{
		dsn:    dsn,
		admin:  must(sql.Open("sqlserver", dsn)),
		table:  "[lease].[Leases]",
		key:    "LeaseName",
		expire: "ExpiresAtUtc = AcquiredAtUtc",
	})
}

// setupOnGroup starts an availability group with the primary a and the secondary b.
func setupOnGroup(t *testing.T, mode mssqlsim.Mode) (*setup, *mssqlsim.Group) {
	nodes := []mssqlsim.NodeOptions{{Name: "a", Mode: mode}, {Name: "b", Mode: mode}}
	g := simtest.RunGroup(t, mssqlsim.GroupOptions{Nodes: nodes})
	s := setupOnSQLServer(t, g.DSN())
	require.NoError(t, g.WaitApplied(t.Context(), "b"))
	return s, g
}

func sqlServerWithSlowReplica(t *testing.T) *setup {
	s, g := setupOnGroup(t, mssqlsim.Asynchronous)
	s.confirmOn(g.NodeDSN("a"), g.NodeDSN("b"))
	g.SetLag("b", 500*time.Millisecond)
	return s
}

func sqlServerWithSuspendedReplica(t *testing.T) *setup {
	s, g := setupOnGroup(t, mssqlsim.Asynchronous)
	s.confirmOn(g.NodeDSN("a"), g.NodeDSN("b"))
	g.Suspend("b")
	s.repair = func() { g.Resume("b") }
	return s
}

func sqlServerWithoutSecondary(t *testing.T) *setup {
	s, g := setupOnGroup(t, mssqlsim.Synchronous)
	g.SetRequiredSecondaries(1)
	g.Down("b")
	s.repair = func() { g.Up("b") }
	return s
}
