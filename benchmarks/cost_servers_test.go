package benchmarks

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// metered is a private database server whose work can be counted.
type metered struct {
	address string // the host and the port
	driver  string
	dsn     func(address string) string
	open    func(dsn string) (serverStore, error)

	// insert and remove are the least that a lock in a table can do. Their parameter is the name.
	insert, remove string

	totals    func() map[string]float64 // the server's counters, by unit
	processes func() []string           // the IDs of the server's processes; nil for a simulated server
}

type serverStore interface {
	store.Store
	EnsureSchema(ctx context.Context) error
	Close() error
}

// meteredServers lists the kinds of server. "mysql" is MariaDB or MySQL, whichever package mysqltest finds.
var meteredServers = []struct {
	name  string
	start func(testing.TB) metered
}{{"postgres", meteredPostgres}, {"mysql", meteredMySQL}, {"sqlserver", meteredSQLServer}}

func meteredPostgres(tb testing.TB) metered {
	server := pgtest.Start(tb, "fsync = on", "shared_preload_libraries = pg_stat_statements")
	m := metered{
		address: server.Address(), driver: "pgx",
		dsn:    func(address string) string { return strings.Replace(server.DSN(), server.Address(), address, 1) },
		open:   func(dsn string) (serverStore, error) { return postgres.Open(dsn, postgres.Config{}) },
		insert: "INSERT INTO bare VALUES ($1, 'bench')",
		remove: "DELETE FROM bare WHERE name = $1 RETURNING set_config('synchronous_commit', 'off', true)", // like a release
	}
	admin := m.createTables(tb, "CREATE EXTENSION pg_stat_statements")
	m.totals = func() map[string]float64 {
		return map[string]float64{
			"statements": queryValue[float64](tb, admin, "SELECT sum(calls) FROM pg_stat_statements WHERE query NOT LIKE 'SELECT sum(%'"),
			"commits":    queryValue[float64](tb, admin, "SELECT sum(pg_snapshot_xmax(pg_current_snapshot())::text::bigint)"),
			"log-B":      queryValue[float64](tb, admin, "SELECT sum(pg_current_wal_insert_lsn() - '0/0')"),
		}
	}
	m.processes = func() []string {
		return strings.Fields(queryValue[string](tb, admin, "SELECT string_agg(pid::text, ' ') FROM pg_stat_activity WHERE pid <> pg_backend_pid()"))
	}
	return m
}

func meteredMySQL(tb testing.TB) metered {
	server := mysqltest.Start(tb, append(mysqltest.Durable(), "--innodb-monitor-enable=trx_rw_commits")...)
	database := server.Database(tb)
	m := metered{
		address: server.Address(), driver: "mysql",
		dsn:    func(address string) string { return mysqltest.DSN(address, database) + "?tls=false" },
		open:   func(dsn string) (serverStore, error) { return mysql.Open(dsn, mysql.Config{}) },
		insert: "INSERT INTO bare VALUES (?, 'bench')", remove: "DELETE FROM bare WHERE name = ?",
	}
	admin := m.createTables(tb)
	m.totals = func() map[string]float64 {
		totals := map[string]float64{
			"statements": sumOfSecondColumn(tb, admin, `SHOW GLOBAL STATUS WHERE Variable_name RLIKE
				'^Com_(select|insert|insert_select|update|update_multi|delete|delete_multi|set_option|do|begin|commit|savepoint|release_savepoint)$'`),
			"commits": queryValue[float64](tb, admin, "SELECT count FROM information_schema.innodb_metrics WHERE name = 'trx_rw_commits'"),
			"log-B":   sumOfSecondColumn(tb, admin, "SHOW GLOBAL STATUS WHERE Variable_name IN ('Innodb_lsn_current', 'Innodb_redo_log_current_lsn')"),
		}
		if !mysqltest.MariaDB() { // by default, MariaDB has no binary log
			totals["binlog-B"] = sumOfSecondColumn(tb, admin, "SHOW BINARY LOGS")
		}
		return totals
	}
	pid, err := os.ReadFile(queryValue[string](tb, admin, "SELECT @@pid_file"))
	require.NoError(tb, err)
	m.processes = func() []string { return strings.Fields(string(pid)) }
	return m
}

func meteredSQLServer(tb testing.TB) metered {
	sim := simtest.Run(tb, mssqlsim.Options{})
	at, err := url.Parse(sim.DSN())
	require.NoError(tb, err)
	m := metered{
		address: at.Host, driver: "sqlserver",
		dsn:    func(address string) string { return strings.Replace(sim.DSN(), at.Host, address, 1) },
		open:   func(dsn string) (serverStore, error) { return mssql.Open(dsn, mssql.Config{}) },
		insert: "INSERT INTO bare (name, holder) VALUES (@p1, N'bench')", remove: "DELETE FROM bare WHERE name = @p1",
		totals: func() map[string]float64 {
			work := sim.Node.Work()
			return map[string]float64{"statements": float64(work.Statements), "commits": float64(work.Commits)}
		},
	}
	m.createTables(tb)
	return m
}

// createTables creates the tables of the application, runs more statements, and returns the pool that it has used.
func (m metered) createTables(tb testing.TB, more ...string) *sql.DB {
	db, text := m.db(tb), "VARCHAR(200)"
	if m.driver == "sqlserver" {
		text = "NVARCHAR(200)"
	}
	for _, statement := range append([]string{
		"CREATE TABLE bare (name " + text + " NOT NULL PRIMARY KEY, holder " + text + " NOT NULL)",
		"CREATE TABLE account (id INT NOT NULL PRIMARY KEY, n INT NOT NULL)",
		"INSERT INTO account (id, n) VALUES (1, 0)",
	}, more...) {
		_, err := db.ExecContext(tb.Context(), statement)
		require.NoError(tb, err, statement)
	}
	return db
}

// db opens a pool like an application's.
func (m metered) db(tb testing.TB) *sql.DB {
	db, err := sql.Open(m.driver, m.dsn(m.address))
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, db.Close()) })
	return db
}

// store opens a store with connections of its own, as another process would have.
func (m metered) store(tb testing.TB) store.Store {
	st, err := m.open(m.dsn(m.address))
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, st.Close()) })
	require.NoError(tb, st.EnsureSchema(tb.Context()))
	return st
}

// behindProxy returns the same server behind a proxy, which adds the round trips to its totals.
func (m metered) behindProxy(tb testing.TB) metered {
	link, err := proxy.New(m.address)
	require.NoError(tb, err)
	tb.Cleanup(link.Close)
	remote := m
	remote.address = link.Address()
	remote.totals = func() map[string]float64 {
		totals := m.totals()
		totals["round-trips"] = float64(link.RoundTrips())
		return totals
	}
	return remote
}

// count returns by how much the totals grow during f.
func (m metered) count(f func()) map[string]float64 {
	before := m.totals()
	f()
	counts := m.totals()
	for unit := range counts {
		counts[unit] -= before[unit]
	}
	return counts
}

// cpu returns the CPU time that the server uses during f. It is zero for a simulated server, and except on Linux.
func (m metered) cpu(f func()) (used time.Duration) {
	before := m.threadTimes()
	f()
	for thread, total := range m.threadTimes() {
		used += total - before[thread]
	}
	return used
}

func (m metered) threadTimes() map[string]time.Duration {
	if m.processes == nil {
		return nil
	}
	times := map[string]time.Duration{}
	for _, pid := range m.processes() {
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*/schedstat")
		for _, thread := range threads {
			var total time.Duration
			text, _ := os.ReadFile(thread) // the thread may have ended
			if _, err := fmt.Sscan(string(text), &total); err == nil {
				times[thread] = total
			}
		}
	}
	return times
}

func queryValue[T any](tb testing.TB, db *sql.DB, query string) (value T) {
	require.NoError(tb, db.QueryRowContext(tb.Context(), query).Scan(&value), query)
	return value
}

// sumOfSecondColumn adds up the result of a SHOW statement, which cannot use SUM.
func sumOfSecondColumn(tb testing.TB, db *sql.DB, query string) (sum float64) {
	rows, err := db.QueryContext(tb.Context(), query)
	require.NoError(tb, err, query)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(tb, err)
	for rows.Next() {
		var value float64
		require.NoError(tb, rows.Scan([]any{new(string), &value, new(string)}[:len(columns)]...))
		sum += value
	}
	require.NoError(tb, rows.Err())
	return sum
}
