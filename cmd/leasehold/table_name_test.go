package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/app/drivers"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
)

func TestQualifiedTableNameWorksWithAWarning(t *testing.T) {
	t.Parallel()
	const table = "qualified.locks"
	const warning = `the table "qualified.locks", so this is another table`
	for database, start := range map[string]func(*testing.T) string{
		"PostgreSQL": func(t *testing.T) string { return pgtest.Start(t).DSN() },
		"MySQL": func(t *testing.T) string {
			server := mysqltest.Shared(t)
			return mysqltest.URL(server.Address(), server.Database(t))
		},
		"SQL Server": func(t *testing.T) string { return simtest.Run(t, mssqlsim.Options{}).DSN() },
	} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			dsn := start(t)
			for _, args := range [][]string{
				{"schema"},
				{"schema", "--apply"},
				{"run", "job", "-q", "--", "true"},
				{"list"},
				{"doctor", "--read-only"},
			} {
				code, out, errs := inProcess(t, minimalEnv(storeVar+"="+dsn), append([]string{"--table", table}, args...)...)
				require.Zero(t, code, "%v: %s%s", args, out, errs)

				said := errs
				if args[0] == "doctor" {
					said = strings.Join(strings.Fields(out), " ")
				}
				assert.Equal(t, 1, strings.Count(said, warning), "%v: %s", args, said)
				assert.Contains(t, said, "stop every program that uses this table before")
			}

			var log strings.Builder
			st := must(drivers.Open(dsn, drivers.Config{Table: table}))
			locks := must(mutex.New(st, mutex.Config{CloseStore: true, Logger: slog.New(slog.NewTextHandler(&log, nil))}))
			require.NoError(t, locks.Close(t.Context()))
			assert.Regexp(t, `level=WARN .*qualified\.locks.*another table`, log.String())
		})
	}
}
