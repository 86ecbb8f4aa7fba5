package mssql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
	_ "time/tzdata" // for the parameter timezone

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// TestWaysToConnect runs the whole use of a lock in each way to connect. TestRealServer runs the same rows.
func TestWaysToConnect(t *testing.T) {
	t.Parallel()
	for _, w := range waysToConnect(&mssql.Network) {
		bubble(t, w.name, func(t *testing.T) {
			time.Sleep(1234500 * time.Nanosecond) // fake time starts at a whole second, which no rounding would change

			westOfUTC := engine.Config{OffsetMinutes: -5 * 60} // a time that loses this offset moves into the past
			sim := simulated(t, mssqlsim.Options{Node: westOfUTC})
			dsn := sim.DSN(trust(t, sim)...)
			admin := database(t, sim)
			untypedNulls := sim.Wire.Inject(tds.Fault{Match: tds.Match{Func: hasUntypedNull}, Place: tds.AtRequest})

			w.check(t, admin, dsn)
			assert.Zero(t, untypedNulls.Count(), "Babelfish closes the connection after such a parameter")
		})
	}
}

// trust returns the connection parameters with which the driver trusts the certificate of a server.
func trust(t testing.TB, sim *mssqlsim.Server) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "authority.pem")
	require.NoError(t, os.WriteFile(file, sim.Wire.Authority(), 0o600))
	return []string{"certificate=" + file, "hostNameInCertificate=localhost"}
}

func hasUntypedNull(s tds.Subject) bool {
	return slices.ContainsFunc(s.Request.Params, func(p tds.Param) bool { return p.Type.Kind == tds.Null })
}

// way is one way in which the store and the application connect to the same database.
type way struct {
	name       string
	parameters string // are added to the connection string
	openStore  func(dsn string, app *sql.DB, cfg mssql.Config) (*mssql.Store, error)
	openPool   func(dsn string) (*sql.DB, error)
}

// waysToConnect combines each constructor and driver with each mode of encryption. The options that change how the driver
// encodes values are combined with the two modes that differ in their encoding.
//
// If network is nil, the ways use the real network.
func waysToConnect(network mssqldb.Dialer) (ways []way) {
	to := route{network}
	borrow := func(_ string, app *sql.DB, cfg mssql.Config) (*mssql.Store, error) { return mssql.New(app, cfg) }

	for _, mode := range []string{"encrypt=disable", "encrypt=false", "encrypt=true", "encrypt=strict"} {
		ways = append(ways,
			way{"Open, " + mode, mode, to.open, to.named("sqlserver")},
			way{"Open and the driver name mssql, " + mode, mode, to.open, to.named("mssql")},
			way{"OpenConnector, " + mode, mode, to.openConnector, to.named("sqlserver")},
			way{"New, " + mode, mode, borrow, to.named("sqlserver")},
			way{"New and a wrapped driver, " + mode, mode, borrow, to.wrapped},
		)
	}
	for _, mode := range []string{"encrypt=true", "encrypt=strict"} {
		for _, option := range []string{"timezone=Asia/Kolkata", "guid conversion=true", "columnencryption=true", "packet size=2048"} {
			ways = append(ways, way{option + ", " + mode, mode + "&" + option, to.open, to.named("sqlserver")})
		}
	}
	return ways
}

// route opens stores and pools on a simulated network, or on the real one if network is nil.
type route struct{ network mssqldb.Dialer }

func (r route) open(dsn string, _ *sql.DB, cfg mssql.Config) (*mssql.Store, error) {
	if r.network == nil {
		return mssql.Open(dsn, cfg)
	}
	return mssql.OpenSim(dsn, cfg)
}

func (r route) openConnector(dsn string, _ *sql.DB, cfg mssql.Config) (*mssql.Store, error) {
	connector, err := r.connector("sqlserver", dsn)
	if err != nil {
		return nil, err
	}
	return mssql.OpenConnector(connector, cfg)
}

func (r route) named(driverName string) func(string) (*sql.DB, error) {
	return func(dsn string) (*sql.DB, error) {
		connector, err := r.connector(driverName, dsn)
		if err != nil {
			return nil, err
		}
		return sql.OpenDB(unsharedConnector{connector, dsn}), nil
	}
}

func (r route) wrapped(dsn string) (*sql.DB, error) {
	connector, err := r.connector("sqlserver", dsn)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(hidingConnector{unsharedConnector{connector, dsn}}), nil
}

// connector returns a connector of the driver that is registered under a name.
func (r route) connector(driverName, dsn string) (*mssqldb.Connector, error) {
	db, err := sql.Open(driverName, dsn)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	opened, err := db.Driver().(*mssqldb.Driver).OpenConnector(dsn)
	if err != nil {
		return nil, err
	}
	connector := opened.(*mssqldb.Connector)
	connector.Dialer = r.network
	return connector, nil
}

// unsharedConnector gives each login of the application's pool its own TLS configuration. With encrypt=strict, the driver
// writes to that configuration, so concurrent logins would race. The store prevents this only in its own pools.
type unsharedConnector struct {
	*mssqldb.Connector
	dsn string
}

func (c unsharedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	opened, err := c.Driver().(*mssqldb.Driver).OpenConnector(c.dsn)
	if err != nil {
		return nil, err
	}
	connector := opened.(*mssqldb.Connector)
	connector.Dialer = c.Dialer
	return connector.Connect(ctx)
}

// hidingConnector hides the driver's CheckNamedValue, as some tracing libraries do. database/sql then converts each
// parameter to one of its own types, or rejects it.
type hidingConnector struct{ driver.Connector }

func (c hidingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	type basicConn interface {
		driver.Conn
		driver.ConnBeginTx
	}
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return struct{ basicConn }{conn.(basicConn)}, nil
}

// dsn adds the way's parameters to a connection string, or replaces those that it has.
func (w way) dsn(t *testing.T, base string) string {
	address, err := url.Parse(base)
	require.NoError(t, err)
	added, err := url.ParseQuery(w.parameters)
	require.NoError(t, err)

	query := address.Query()
	for name := range added {
		query.Set(name, added.Get(name))
	}
	address.RawQuery = query.Encode()
	return address.String()
}

// pool opens the application's pool.
func (w way) pool(t *testing.T, base string) *sql.DB {
	db, err := w.openPool(w.dsn(t, base))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// check lets two clients contend for a name, and commit one after the other. A third transaction has lost its lock, and
// must not commit.
func (w way) check(t *testing.T, admin *sql.DB, base string) {
	const name = "invoice/größe 😼"
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	app := w.pool(t, base)
	cfg := mssql.Config{Schema: "leasehold_test", Table: "Ways" + rand.Text()}
	leases := "leasehold_test." + cfg.Table
	payments := leases + "Payments"

	connect := func() *mssql.Store {
		st, err := w.openStore(w.dsn(t, base), app, cfg)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, st.Close()) })
		require.NoError(t, st.EnsureSchema(ctx))
		return st
	}
	st := connect()
	exec(t, admin, "CREATE TABLE "+payments+" (Cents INT NOT NULL)")
	t.Cleanup(func() { exec(t, admin, "DROP TABLE "+payments+"; DROP TABLE "+leases) })
	pay := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO "+payments+" (Cents) VALUES (100)")
		return err
	}

	waiting := make(chan struct{})
	first := client(t, st, mutex.Config{TTL: time.Hour})
	second := client(t, connect(), mutex.Config{TTL: time.Hour, Hooks: mutex.Hooks{Waiting: func(mutex.Event) { close(waiting) }}})
	g, err := first.Lock(ctx, name)
	require.NoError(t, err)
	defer g.Unlock()

	rival, failed := errgroup.WithContext(ctx)
	rival.Go(func() error { return second.DoTx(ctx, app, name, pay) })
	select {
	case <-waiting:
	case <-failed.Done():
	}
	assert.NoError(t, g.DoTx(app, pay))
	require.NoError(t, rival.Wait())

	lost, err := first.Lock(ctx, name)
	require.NoError(t, err)
	exec(t, admin, "DELETE FROM "+leases)
	require.ErrorIs(t, lost.DoTx(app, pay), mutex.ErrLost)

	var paid int
	require.NoError(t, admin.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+payments).Scan(&paid))
	assert.Equal(t, 2, paid)
	for _, f := range st.Diagnose(ctx) {
		assert.False(t, f.Problem, "%+v", f)
	}
}
