package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

func TestKilledRunIsRetried(t *testing.T) {
	t.Parallel()
	pace.SkipUnlessExhaustive(t) // it waits for a TTL

	for name, dsn := range map[string]func(*testing.T) string{
		"SQLite":     func(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "locks.db") },
		"PostgreSQL": func(t *testing.T) string { return pgtest.Start(t).DSN() },
		"MySQL": func(t *testing.T) string {
			server := mysqltest.Shared(t)
			return mysqltest.URL(server.Address(), server.Database(t))
		},
		"SQL Server": func(t *testing.T) string {
			sim, _ := onServer(t)
			return sim.DSNFor("app", secret)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := minimalEnv(storeVar + "=" + dsn(t))
			if name != "SQLite" {
				code, _, errs := inProcess(t, env, "schema", "--apply")
				require.Zero(t, code, errs)
			}
			killAndRetry(t, env)
		})
	}
}

func killAndRetry(t *testing.T, env []string) {
	daily := fmt.Sprintf("CRON_TZ=UTC 0 %d * * *", time.Now().UTC().Add(12*time.Hour).Hour())
	line := func(rest ...string) []string {
		return append([]string{"run", "export", "--schedule", daily, "--reopen-on-crash", "--quiet"}, rest...)
	}
	historyHas := func(text string) func() bool {
		return func() bool {
			_, out, _ := inProcess(t, env, "history", "export")
			return strings.Contains(out, text)
		}
	}

	victim := startTool(t, env, line("--ttl", "6s", "--", "worker", os.DevNull)...)
	eventually(t, "the run is recorded", historyHas("running"))
	require.NoError(t, victim.Process.Kill())
	victim.code()

	var code int
	var errs string
	require.Eventually(t, func() bool {
		code, _, errs = inProcess(t, env, line("--", "true")...)
		return code != codeHeld
	}, time.Minute, time.Second)
	assert.Zero(t, code, errs)
	assert.Contains(t, errs, "has probably crashed")

	code, _, errs = inProcess(t, env, line("--", "true")...)
	assert.Equal(t, codeHeld, code, errs)
	assert.Condition(t, historyHas("never ended"))
	code, out, _ := inProcess(t, env, "check", "export", "--schedule", daily, "--within", "1h")
	assert.Zero(t, code, out)
}
