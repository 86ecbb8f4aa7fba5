package compat

import (
	"database/sql"
	"encoding/json"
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
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/mysql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func TestSQLiteFileOpensWhole(t *testing.T) {
	forEachFormat(t, "sqlite.db", func(t *testing.T, file string) {
		path := filepath.Join(t.TempDir(), "leases.db")
		require.NoError(t, os.WriteFile(path, read(t, file), 0o600))
		st, err := sqlite.Open(path)
		require.NoError(t, err)
		defer st.Close()
		listingOf(t, file).check(t, st, connect(t, "sqlite", path),
			`UPDATE leases SET expires = (unixepoch() + 3600) * 1000000000, boot_id = '' WHERE name = 'nightly'`)
	})
}

func TestPostgresTableOpensWhole(t *testing.T) {
	t.Parallel() // two servers start at once
	forEachFormat(t, "postgres.sql", func(t *testing.T, file string) {
		dsn := pgtest.Shared(t)
		db := connect(t, "pgx", dsn)
		execute(t, db, string(read(t, file)))
		defer execute(t, db, `DROP SCHEMA released CASCADE`)
		st, err := postgres.Open(dsn, postgres.Config{Schema: "released"})
		require.NoError(t, err)
		defer st.Close()
		require.NoError(t, st.EnsureSchema(t.Context()))
		listingOf(t, file).check(t, st, db, `UPDATE released.leases SET expires = now() + '1h' WHERE name = 'nightly'`)
	})
}

func TestMySQLTableOpensWhole(t *testing.T) {
	t.Parallel()
	forEachFormat(t, "mysql.sql", func(t *testing.T, file string) {
		server := mysqltest.Shared(t)
		dsn := mysqltest.DSN(server.Address(), server.Database(t))
		db := connect(t, "mysql", dsn+"?multiStatements=true")
		execute(t, db, string(read(t, file)))
		st, err := mysql.Open(dsn, mysql.Config{})
		require.NoError(t, err)
		defer st.Close()
		require.NoError(t, st.EnsureSchema(t.Context()))
		listingOf(t, file).check(t, st, db, `UPDATE leasehold_leases SET expires = UTC_TIMESTAMP() + INTERVAL 1 HOUR WHERE name = 'nightly'`)
	})
}

func TestSQLServerTableOpensWhole(t *testing.T) {
	forEachFormat(t, "sqlserver.sql", func(t *testing.T, file string) {
		dsn := simtest.Run(t, mssqlsim.Options{}).DSN()
		db := connect(t, "sqlserver", dsn)
		execute(t, db, string(read(t, file)))
		want := listingOf(t, file)
		want.LastToken = 0 // row versions belong to the database, and no dump of a table has them
		for _, l := range want.Leases {
			_, err := db.ExecContext(t.Context(), `INSERT INTO lease.Leases
				(LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc, Metadata) VALUES (@p1, @p2, @p3, @p4, @p5, @p6)`,
				l.Name, l.Owner, l.Acquired, l.Renewed, l.Expires, sql.NullString{String: l.Metadata, Valid: l.Metadata != ""})
			require.NoError(t, err)
		}
		st, err := mssql.Open(dsn, mssql.Config{})
		require.NoError(t, err)
		defer st.Close()
		require.NoError(t, st.EnsureSchema(t.Context()))
		want.check(t, st, db, `UPDATE lease.Leases SET ExpiresAtUtc = DATEADD(MILLISECOND, 3600000, SYSDATETIMEOFFSET()) WHERE LeaseName = N'nightly'`)
	})
}

// listing is what a release saw in a store that it had written.
type listing struct {
	LastToken uint64
	Leases    []store.Lease
}

func listingOf(t *testing.T, dump string) (l listing) {
	require.NoError(t, json.Unmarshal(read(t, strings.TrimSuffix(dump, filepath.Ext(dump))+".json"), &l))
	require.NotEmpty(t, l.Leases)
	return l
}

// check compares the store with the listing, and works with its rows. The statement revive makes "nightly" live again.
func (want listing) check(t *testing.T, st store.Store, db *sql.DB, revive string) {
	require.Equal(t, want.Leases, rowsOf(t, st))

	execute(t, db, revive)
	claim := store.Claim{Name: "nightly", Owner: store.NewOwner("today"), TTL: time.Minute}
	_, err := st.Acquire(t.Context(), claim)
	var held *store.HeldError
	require.ErrorAs(t, err, &held)

	released, err := st.Release(t.Context(), []store.Claim{{Name: claim.Name, Owner: held.Lease.Owner}})
	require.NoError(t, err)
	require.NoError(t, released[0].Err)

	granted, err := st.Acquire(t.Context(), claim)
	require.NoError(t, err)
	require.Greater(t, granted.Token, want.LastToken)
}

// rowsOf returns what a listing has of each row.
func rowsOf(t *testing.T, st store.Store) (got []store.Lease) {
	for l, err := range st.(store.Inspector).List(t.Context(), "") {
		require.NoError(t, err)
		got = append(got, store.Lease{
			Name: l.Name, Owner: l.Owner, Metadata: l.Metadata,
			Acquired: l.Acquired.UTC(), Renewed: l.Renewed.UTC(), Expires: l.Expires.UTC(),
		})
	}
	return got
}

func read(t *testing.T, file string) []byte {
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	return data
}

func connect(t *testing.T, driver, dsn string) *sql.DB {
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func execute(t *testing.T, db *sql.DB, script string) {
	_, err := db.ExecContext(t.Context(), script)
	require.NoError(t, err)
}
