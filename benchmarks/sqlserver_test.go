package benchmarks

import (
	"context"
	"database/sql"
	"os"
	"testing"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// BenchmarkSQLServer compares the operations with the minimum for a lock: one round trip to insert a row, and one to
// delete it. It runs on the simulated server, where it also counts the server's work, and on the server in
// LEASEHOLD_MSSQL_DSN.
func BenchmarkSQLServer(b *testing.B) {
	b.Run("simulator", func(b *testing.B) {
		sim := simtest.Run(b, mssqlsim.Options{})
		onServer(b, sim.DSN(), sim.Node.Work)
	})
	if dsn := os.Getenv("LEASEHOLD_MSSQL_DSN"); dsn != "" {
		b.Run("server", func(b *testing.B) { onServer(b, dsn, nil) })
	}
}

func onServer(b *testing.B, dsn string, work func() engine.Work) {
	ctx := context.Background()
	st, err := mssql.Open(dsn, mssql.Config{Schema: "leasehold", Table: "Benchmark"})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, st.Close()) })
	require.NoError(b, st.EnsureSchema(ctx))
	db, err := sql.Open("sqlserver", dsn)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, db.Close()) })
	operations(b, st, work, func() error { return insertAndDelete(ctx, db) })
}

func insertAndDelete(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `INSERT INTO [leasehold].[Benchmark] (LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc)
		VALUES (@p1, N'bench', SYSUTCDATETIME(), SYSUTCDATETIME(), SYSUTCDATETIME())`, "pair")
	if err == nil {
		_, err = db.ExecContext(ctx, "DELETE FROM [leasehold].[Benchmark] WHERE LeaseName = @p1", "pair")
	}
	return err
}

// share holds a client, a store and a connection pool, all on a driver that responds immediately from memory.
// Measurements with it therefore show only the client-side costs.
type share struct {
	db    *sql.DB
	store *mssql.Store
	locks *mutex.Client
}

func newShare(tb testing.TB) *share {
	db := sql.OpenDB(instant{})
	tb.Cleanup(func() { require.NoError(tb, db.Close()) })
	st, err := mssql.New(db, mssql.Config{})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, st.Close()) })
	return &share{db: db, store: st, locks: client(tb, st, mutex.Config{})}
}

// pool makes the two bare calls of an acquisition and a release. It is the baseline.
func (r *share) pool(ctx context.Context) error {
	name, owner := mssqldb.NVarCharMax("lock"), mssqldb.NVarCharMax("owner")
	if err := bareCall(ctx, r.db, "SELECT [RowVersion]", 9, name, owner, 30000, mssqldb.NVarCharMax("")); err != nil {
		return err
	}
	return bareCall(ctx, r.db, "SELECT", 8, name, owner)
}

// BenchmarkLayers measures an acquisition and a release at three levels. The differences between the levels show the
// overhead of the store and of the lock, with "pool" as the baseline.
func BenchmarkLayers(b *testing.B) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour) // real calls have a timeout too
	defer cancel()
	r := newShare(b)
	bare := func() error { return r.pool(ctx) }
	lock := func() error { return lockAndUnlock(ctx, r.locks) }
	b.Run("pool", func(b *testing.B) { loop(b, bare) })
	b.Run("store", func(b *testing.B) { loop(b, func() error { return acquireAndRelease(ctx, r.store, "lock") }) })
	b.Run("lock", func(b *testing.B) { loop(b, lock) })
}

// bareCall does the minimum for a call: take a connection, send the statement, and read the whole response.
func bareCall(ctx context.Context, db *sql.DB, text string, columns int, args ...any) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	rows, err := conn.QueryContext(ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	var code int64
	var now, acquired, renewed, expires time.Time
	var name, owner string
	var metadata sql.NullString
	var version []byte
	for rows.Next() {
		if err := rows.Scan([]any{&code, &now, &name, &owner, &acquired, &renewed, &expires, &metadata, &version}[:columns]...); err != nil {
			return err
		}
	}
	return rows.Err()
}
