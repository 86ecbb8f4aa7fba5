package mssql_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func TestEnsureSchema(t *testing.T) {
	t.Parallel()

	bubble(t, "without a table Lock fails at once and says what to do, and with the table it works", func(t *testing.T) {
		st := open(t, server(t))
		locks := client(t, st, steady)
		began := time.Now()
		for _, lock := range []func() (*mutex.Guard, error){
			func() (*mutex.Guard, error) { return locks.Lock(t.Context(), "job") },
			func() (*mutex.Guard, error) { return locks.TryLock(t.Context(), "job") },
		} {
			_, err := lock()
			require.ErrorIs(t, err, mutex.ErrMisconfigured)
			assert.ErrorContains(t, err, "[lease].[Leases]")
			assert.ErrorContains(t, err, "EnsureSchema")
		}
		assert.Zero(t, time.Since(began), "Lock does not wait for a table")
		for _, call := range []func() error{
			func() error {
				_, err := st.Renew(t.Context(), []store.Claim{claim("a", time.Hour), claim("b", time.Hour)})
				return err
			},
			func() error { _, err := st.Get(t.Context(), "a"); return err },
		} {
			assert.ErrorIs(t, call(), store.ErrMisconfigured)
		}
		require.NoError(t, st.EnsureSchema(t.Context()))
		g, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
	})

	bubble(t, "a table of the .NET package is accepted", func(t *testing.T) {
		sim := server(t)
		exec(t, database(t, sim), dotnetTable)
		assert.NoError(t, open(t, sim).EnsureSchema(t.Context()))
	})

	bubble(t, "the script and EnsureSchema create the same", func(t *testing.T) {
		one, other := server(t), server(t)
		require.NoError(t, open(t, one).EnsureSchema(t.Context()))
		script, err := mssql.Schema(mssql.Config{})
		require.NoError(t, err)
		db := database(t, other)
		exec(t, db, script)
		exec(t, db, script) // may run several times
		assert.Equal(t, catalog(t, one), catalog(t, other))
		assert.NoError(t, open(t, other).EnsureSchema(t.Context()))
	})

	bubble(t, "it gives up if another session is changing the catalog", func(t *testing.T) {
		sim := server(t)
		script := sim.Wire.Inject(tds.Fault{Match: tds.Match{SQL: "sp_getapplock"}, Place: tds.AtRequest, Effect: tds.Silence()})
		st := open(t, sim)
		ensured := make(chan error, 1)
		go func() { ensured <- st.EnsureSchema(t.Context()) }()
		require.NoError(t, script.Reached(t.Context(), 1))

		migration, err := database(t, sim).Begin()
		require.NoError(t, err)
		defer migration.Rollback()
		_, err = migration.Exec("CREATE TABLE invoices (id INT NOT NULL PRIMARY KEY)")
		require.NoError(t, err)
		began := time.Now()
		script.Off()

		err = <-ensured
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.ErrorContains(t, err, "Lock request time out")
		assert.NotContains(t, err.Error(), "VIEW DEFINITION")
		assert.Equal(t, 10*time.Second, time.Since(began))

		require.NoError(t, migration.Commit())
		assert.NoError(t, st.EnsureSchema(t.Context()))
	})

	bubble(t, "all differences are in one error, and nothing is changed", func(t *testing.T) {
		sim := server(t)
		db := database(t, sim)
		exec(t, db, `EXEC (N'CREATE SCHEMA lease'); CREATE TABLE lease.Leases (LeaseName NVARCHAR(50) NOT NULL, OwnerInstanceId INT NOT NULL,
			RenewedAtUtc DATETIMEOFFSET(3) NOT NULL, ExpiresAtUtc DATETIMEOFFSET(7) NOT NULL, Metadata NVARCHAR(1024) NOT NULL,
			[RowVersion] ROWVERSION NOT NULL, Tenant INT NOT NULL, Note NVARCHAR(10) NULL, CONSTRAINT PK PRIMARY KEY (LeaseName, Tenant));`)
		sim.Node.SetDelayedDurability("FORCED")
		before := catalog(t, sim)
		err := open(t, sim).EnsureSchema(t.Context())
		require.ErrorIs(t, err, store.ErrMisconfigured)
		for _, difference := range []string{"LeaseName holds 50", "OwnerInstanceId is of type int", "AcquiredAtUtc is missing", "RenewedAtUtc has 3",
			"Metadata must allow NULL", `"Tenant" must allow NULL`, "primary key", "DELAYED_DURABILITY"} {
			assert.ErrorContains(t, err, difference)
		}
		assert.NotContains(t, err.Error(), "Note")
		assert.Equal(t, before, catalog(t, sim))
	})
}

// Migration tools run all migrations on one connection and without parameters, so a SET lasts for the later ones.
func TestScriptLeavesLaterMigrationsAlone(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct {
		own      string // a statement with the user's own settings
		counted  int64
		timedOut bool
	}{
		"the server's defaults": {own: "SELECT 1", counted: 1},
		"the user's settings":   {own: "SET NOCOUNT ON; SET LOCK_TIMEOUT 15000", timedOut: true},
	} {
		bubble(t, name, func(t *testing.T) {
			db := database(t, server(t))
			exec(t, db, "CREATE TABLE invoices (id INT NOT NULL PRIMARY KEY, paid INT NOT NULL)")
			exec(t, db, "INSERT INTO invoices (id, paid) VALUES (1, 0)")
			tool, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer tool.Close()

			script, err := mssql.Schema(mssql.Config{})
			require.NoError(t, err)
			for _, migration := range []string{want.own, script} {
				_, err = tool.ExecContext(t.Context(), migration)
				require.NoError(t, err)
			}

			const later = "UPDATE invoices SET paid = 1 WHERE id = 1"
			result, err := tool.ExecContext(t.Context(), later)
			require.NoError(t, err)
			counted, err := result.RowsAffected()
			require.NoError(t, err)
			assert.Equal(t, want.counted, counted)

			application, err := db.Begin()
			require.NoError(t, err)
			defer application.Rollback()
			_, err = application.Exec(later)
			require.NoError(t, err)
			committed := make(chan error, 1)
			time.AfterFunc(20*time.Second, func() { committed <- application.Commit() })

			began := time.Now()
			_, err = tool.ExecContext(t.Context(), later)
			if want.timedOut {
				assert.ErrorContains(t, err, "Lock request time out")
				assert.Equal(t, 15*time.Second, time.Since(began))
			} else {
				assert.NoError(t, err)
			}
			assert.NoError(t, <-committed)
		})
	}
}

// catalog returns the catalog's rows about the table.
func catalog(t *testing.T, sim *mssqlsim.Server) (list []string) {
	t.Helper()
	db := database(t, sim)
	for _, query := range []string{
		`SELECT c.name, y.name, c.max_length, c.scale, c.is_nullable, c.collation_name FROM sys.columns AS c JOIN sys.types AS y
			ON y.user_type_id = c.user_type_id WHERE c.object_id = OBJECT_ID(@p1) ORDER BY c.column_id`,
		`SELECT i.name, i.type_desc, i.is_unique, i.is_primary_key, c.name, k.key_ordinal FROM sys.indexes AS i
			JOIN sys.index_columns AS k ON k.object_id = i.object_id AND k.index_id = i.index_id
			JOIN sys.columns AS c ON c.object_id = k.object_id AND c.column_id = k.column_id
			WHERE i.object_id = OBJECT_ID(@p1) ORDER BY i.index_id, k.key_ordinal`,
	} {
		list = append(list, rowsOf(t, db, query, "lease.Leases")...)
	}
	require.NotEmpty(t, list)
	return list
}

// rowsOf returns the response to a query with six columns, each row as text.
func rowsOf(t *testing.T, db *sql.DB, query string, args ...any) (list []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query, args...)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var row [6]any
		require.NoError(t, rows.Scan(&row[0], &row[1], &row[2], &row[3], &row[4], &row[5]))
		list = append(list, strings.ToLower(fmt.Sprint(row[:]...)))
	}
	require.NoError(t, rows.Err())
	return list
}

// TestPermissions uses logins that lack permissions.
func TestPermissions(t *testing.T) {
	t.Parallel()
	const password = "Pass-w0rd"
	for name, test := range map[string]struct {
		grant string
		lock  bool
	}{
		"(a) SELECT only":                        {grant: "SELECT"},
		"(b) no DELETE":                          {grant: "SELECT, INSERT, UPDATE", lock: true},
		"(c) all four, but not CREATE":           {grant: "SELECT, INSERT, UPDATE, DELETE", lock: true},
		"none, so the table seems to be missing": {},
	} {
		bubble(t, name, func(t *testing.T) {
			sim := server(t)
			ready(t, sim)
			admin := database(t, sim)
			sim.Node.AddUser("app", password)
			if test.grant != "" {
				sim.Node.AddOwner(mssqlsim.User, mssqlsim.Password)
				exec(t, admin, "GRANT "+test.grant+" ON lease.Leases TO app")
			}
			st, err := mssql.OpenSim(sim.DSNFor("app", password), mssql.Config{})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, st.Close()) })
			err = st.EnsureSchema(t.Context())
			if test.grant == "" {
				require.ErrorIs(t, err, store.ErrMisconfigured)
				return
			}
			require.NoError(t, err, "EnsureSchema does not need permission to create anything")
			locks := client(t, st, brief)
			g, err := locks.Lock(t.Context(), "job")
			if !test.lock {
				require.ErrorIs(t, err, mutex.ErrMisconfigured)
				assert.ErrorContains(t, err, "permission was denied")
				assert.ErrorContains(t, err, "Grants")
				return
			}
			require.NoError(t, err)
			err = g.Unlock()
			if strings.Contains(test.grant, "DELETE") {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, mutex.ErrMisconfigured)
			require.Eventually(t, func() bool {
				row, err := st.Get(t.Context(), "job")
				return err == nil && row.Left == 0
			}, 10*time.Second, 10*time.Millisecond, "the lock is no longer renewed, and expires")
		})
	}
}
