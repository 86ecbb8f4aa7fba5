package faultmatrix

import (
	"database/sql"
	"io"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/memnet"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// table is what all SQL stores implement.
type table interface {
	store.Store
	store.Inspector
	store.LineInspector
	store.Finisher
	store.Surveyor
	io.Closer
}

// database is where trials run, one after another.
type database struct {
	table
	app       *sql.DB // the application's pool, with the table "ledger"
	oneWriter bool    // an open transaction blocks all other writes
	trials    int

	// These are nil for a real database.
	group     *mssqlsim.Group
	secondary table // lags by staleness
}

// staleness is so long that the last renewal which the secondary shows has always expired.
const staleness = ttl + time.Second

func newDatabase(t *testing.T, leases table, app *sql.DB) *database {
	closeLater(t, leases)
	closeLater(t, app)
	_, err := app.ExecContext(t.Context(), "CREATE TABLE ledger (entry INT NOT NULL)")
	require.NoError(t, err)
	return &database{table: leases, app: app}
}

func closeLater(t *testing.T, c io.Closer) { t.Cleanup(func() { _ = c.Close() }) }

func (db *database) simulated() bool { return db.group != nil }

// elapse lets fake time pass. On a real database it does nothing.
func (db *database) elapse(d time.Duration) {
	if db.simulated() {
		time.Sleep(d)
	}
}

// openGroup starts an asynchronous availability group in fake time. The nodes a and b can become the primary, and are
// the store's replicas. The node c serves only stale reads.
func openGroup(t *testing.T) *database {
	network := new(memnet.Network)
	options := mssqlsim.GroupOptions{Server: mssqlsim.Options{Wire: tds.Options{Network: network}}}
	for _, name := range []string{"a", "b", "c"} {
		options.Nodes = append(options.Nodes, mssqlsim.NodeOptions{Name: name, Mode: mssqlsim.Asynchronous})
	}
	g := simtest.RunGroup(t, options)
	connector := func(dsn string) *mssqldb.Connector {
		c, err := mssqldb.NewConnector(dsn)
		require.NoError(t, err)
		c.Dialer = network
		return c
	}
	var cfg mssql.Config
	for _, name := range []string{"a", "b"} {
		replica := sql.OpenDB(unrecycled{connector(g.NodeDSN(name, "ApplicationIntent=ReadOnly"))})
		closeLater(t, replica)
		cfg.ReplicaDBs = append(cfg.ReplicaDBs, replica)
	}
	st, err := mssql.OpenConnector(connector(g.DSN()), cfg)
	require.NoError(t, err)
	db := newDatabase(t, st, sql.OpenDB(unrecycled{connector(g.DSN())}))
	db.app.SetMaxIdleConns(0) // They would not outlive a failover.
	require.NoError(t, st.EnsureSchema(t.Context()))
	require.NoError(t, g.WaitApplied(t.Context(), "b"))
	require.NoError(t, g.WaitApplied(t.Context(), "c"))
	g.SetLag("c", staleness)
	db.group = g
	db.secondary, err = mssql.OpenConnector(connector(g.NodeDSN("c")), mssql.Config{})
	require.NoError(t, err)
	closeLater(t, db.secondary)
	return db
}

func openPostgres(t *testing.T) *database {
	dsn := pgtest.Start(t).DSN()
	st, err := postgres.Open(dsn, postgres.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	return newDatabase(t, st, openPool(t, "pgx", dsn))
}

func openMySQL(t *testing.T) *database {
	server := mysqltest.Start(t)
	dsn := mysqltest.DSN(server.Address(), server.Database(t)) + "?tls=false"
	st, err := mysql.Open(dsn, mysql.Config{})
	require.NoError(t, err)
	require.NoError(t, st.EnsureSchema(t.Context()))
	return newDatabase(t, st, openPool(t, "mysql", dsn))
}

func openSQLite(t *testing.T) *database {
	path := filepath.Join(t.TempDir(), "locks.db")
	st, err := sqlite.Open(path)
	require.NoError(t, err)
	db := newDatabase(t, st, openPool(t, "sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(5000)"))
	db.oneWriter = true
	return db
}

func openPool(t *testing.T, driver, dsn string) *sql.DB {
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	return db
}
