package main

import (
	"database/sql"
	"log/slog"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

// assertNoNewTable checks that neither the CLI nor Open creates the table, and that each says why.
func assertNoNewTable(t *testing.T, dsn, table, why string) {
	t.Helper()
	for _, args := range [][]string{{"schema", "--apply"}, {"doctor", "--json"}} {
		code, out, errs := inProcess(t, minimalEnv(storeVar+"="+dsn), append(args, "--table", table)...)
		assert.Equal(t, codeMisconfigured, code, args)
		assert.Contains(t, out+errs, why, args)
	}

	_, err := leasehold.Open(t.Context(), dsn, leasehold.Config{Table: table})
	assert.ErrorIs(t, err, mutex.ErrMisconfigured)
	assert.ErrorContains(t, err, why)

	code, _, _ := inProcess(t, minimalEnv(storeVar+"="+dsn), "list", "--table", table)
	assert.Equal(t, codeMisconfigured, code, "the table is still missing")
}

func TestQualifiedTableIsNotCreatedButStillOpens(t *testing.T) {
	t.Parallel()
	const table = "qualified.locks"
	const warning = `"qualified.locks" has a dot, so this is another table`
	for database, start := range map[string]func(*testing.T) (dsn string, db *sql.DB){
		"PostgreSQL": func(t *testing.T) (string, *sql.DB) {
			dsn := pgtest.Start(t).DSN()
			return dsn, must(sql.Open("pgx", dsn))
		},
		"MySQL": func(t *testing.T) (string, *sql.DB) {
			server := mysqltest.Shared(t)
			name := server.Database(t)
			db := must(sql.Open("mysql", mysqltest.DSN(server.Address(), name)+"?multiStatements=true"))
			return mysqltest.URL(server.Address(), name), db
		},
		"SQL Server": func(t *testing.T) (string, *sql.DB) {
			dsn := simtest.Run(t, mssqlsim.Options{}).DSN()
			return dsn, must(sql.Open("sqlserver", dsn))
		},
	} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			dsn, db := start(t)
			defer db.Close()
			f := fleetOn(t, dsn)

			assertNoNewTable(t, dsn, table, "pass the table's plain name")
			code, out, errs := inProcess(t, f.env, "schema", "--table", table)
			assert.Equal(t, codeUsage, code)
			assert.Empty(t, out)
			assert.Contains(t, errs, "has a dot")

			script := strings.ReplaceAll(f.tool("schema", "--table", "earlier"), "earlier", table)
			must(db.ExecContext(t.Context(), script))
			for _, args := range [][]string{{"schema", "--apply"}, {"run", "job", "-q", "--", "true"}, {"list"}, {"doctor", "--read-only"}} {
				code, out, errs := inProcess(t, f.env, append([]string{"--table", table}, args...)...)
				require.Zero(t, code, "%v: %s%s", args, out, errs)

				said := strings.Join(strings.Fields(out+errs), " ")
				assert.Equal(t, 1, strings.Count(said, warning), "%v: %s", args, said)
				assert.Contains(t, said, "stop every program that uses this table before")
			}

			var log strings.Builder
			cfg := leasehold.Config{Table: table, Mutex: mutex.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
			require.NoError(t, must(leasehold.Open(t.Context(), dsn, cfg)).Close(t.Context()))
			assert.Regexp(t, `level=WARN .*qualified\.locks.*another table`, log.String())
		})
	}
}

func TestEmptyDatabaseNameGetsNoNewTable(t *testing.T) {
	t.Parallel()
	for database, start := range map[string]func(*testing.T) (unnamed string, empty []string){
		"PostgreSQL": func(t *testing.T) (string, []string) {
			server := "postgres://postgres@" + pgtest.Start(t).Address()
			return server, []string{server + "/", server + "?dbname="}
		},
		"SQL Server": func(t *testing.T) (string, []string) {
			server, _, _ := strings.Cut(simtest.Run(t, mssqlsim.Options{}).DSN(), "?")
			server += "?encrypt=disable"
			return server, []string{server + "&database="}
		},
	} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			unnamed, empty := start(t)
			for _, dsn := range empty {
				assertNoNewTable(t, dsn, "", "as if a variable were not set")
			}

			fleetOn(t, unnamed).tool("schema", "--apply")
			for _, dsn := range empty {
				fleetOn(t, dsn).tool("schema", "--apply")
				fleetOn(t, dsn).tool("run", "job", "--", "true")
			}
		})
	}
}
