package main

import (
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// TestRealServer runs the CLI on the SQL Server that LEASEHOLD_MSSQL_DSN names. TESTING.md says how to start one.
func TestRealServer(t *testing.T) {
	dsn := os.Getenv("LEASEHOLD_MSSQL_DSN")
	if dsn == "" {
		t.Skip("no real server: LEASEHOLD_MSSQL_DSN is not set")
	}
	db, err := sql.Open("sqlserver", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	require.NoError(t, db.PingContext(t.Context()))
	onAnyServer(t, func(t *testing.T) site {
		cfg := mssql.Config{Schema: "leasehold_test", Table: fmt.Sprint("Tool ", time.Now().UnixNano())}
		t.Cleanup(func() {
			_, err := db.Exec("DROP TABLE IF EXISTS [leasehold_test].[" + cfg.Table + "]")
			require.NoError(t, err)
		})
		return site{dsn: dsn, cfg: cfg, ttl: "12s"}
	})
	t.Run("failures", func(t *testing.T) {
		t.Skip("left out, because only the simulated server can fail like this: outages; refused logins; unknown certificates; replicas that do not confirm")
	})
}

// site is a SQL Server, and a table on it that belongs to one test.
type site struct {
	dsn string
	cfg mssql.Config
	ttl string // of locks that are lost
}

func (s site) env() []string { return minimalEnv(storeVar + "=" + s.dsn) }

// args puts the flags for the table before a subcommand and its arguments.
func (s site) args(args ...string) []string {
	if s.cfg.Table == "" {
		return args
	}
	return append([]string{"--schema", s.cfg.Schema, "--table", s.cfg.Table}, args...)
}

func (s site) tool(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return inProcess(t, s.env(), s.args(args...)...)
}

// withTable creates the table and opens it.
func (s site) withTable(t *testing.T) *mssql.Store {
	t.Helper()
	code, out, errs := s.tool(t, "schema", "--apply")
	require.Zero(t, code, errs)
	require.Equal(t, "the table is ready\n", out)
	require.Empty(t, errs)
	st, err := mssql.Open(s.dsn, s.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	return st
}

func (s site) password(t *testing.T) string {
	t.Helper()
	at, err := url.Parse(s.dsn)
	require.NoError(t, err)
	password, _ := at.User.Password()
	require.NotEmpty(t, password)
	return password
}

// onAnyServer has the tests that need no particular server. open returns a server without a table.
func onAnyServer(t *testing.T, open func(t *testing.T) site) {
	t.Run("run, list, show and break", func(t *testing.T) {
		s := open(t)
		st := s.withTable(t)
		code, _, errs := s.tool(t, "show", "nightly")
		assert.Equal(t, codeNoMatch, code, errs)
		code, _, errs = s.tool(t, "run", "nightly", "--", "true")
		assert.Zero(t, code)
		assert.Empty(t, errs)

		other := store.Claim{Name: "nightly", Owner: store.NewOwner("web1"), TTL: time.Hour, Metadata: "by hand"}
		_, err := st.Acquire(t.Context(), other)
		require.NoError(t, err)
		code, _, errs = s.tool(t, "run", "nightly", "-n", "--", "true")
		assert.Equal(t, codeHeld, code)
		assert.Contains(t, errs, "held by web1 since")
		code, out, _ := s.tool(t, "list")
		assert.Zero(t, code)
		assert.Contains(t, out, "nightly")
		code, out, _ = s.tool(t, "show", "nightly")
		assert.Zero(t, code)
		assert.Contains(t, out, other.Owner)
		code, _, errs = s.tool(t, "break", "nightly", "--owner", other.Owner, "--now")
		assert.Zero(t, code, errs)
		_, err = st.Get(t.Context(), "nightly")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})

	t.Run("without a table, errors and doctor say how to create it", func(t *testing.T) {
		s := open(t)
		code, _, errs := s.tool(t, "run", "nightly", "--", "true")
		assert.Equal(t, codeMisconfigured, code)
		assert.Contains(t, errs, "leasehold schema --apply")
		code, out, errs := s.tool(t, "doctor")
		assert.Equal(t, codeMisconfigured, code, errs)
		assert.Contains(t, out, "leasehold schema --apply")
		assert.NotContains(t, out+errs, s.password(t))
	})

	t.Run("doctor finds no problem", func(t *testing.T) {
		s := open(t)
		s.withTable(t)
		code, out, errs := s.tool(t, "doctor")
		t.Log(out)
		assert.Zero(t, code, out+errs)
		assert.NotContains(t, out, "leasehold schema --apply")
		assert.NotContains(t, out+errs, s.password(t))
	})

	for name, take := range map[string]func(t *testing.T, st *mssql.Store, l store.Lease){
		"its row deleted": func(t *testing.T, st *mssql.Store, l store.Lease) {
			results, err := st.Release(t.Context(), []store.Claim{{Name: l.Name, Owner: l.Owner}})
			require.NoError(t, err)
			require.NoError(t, results[0].Err)
		},
		"its lock broken": func(t *testing.T, st *mssql.Store, l store.Lease) {
			_, err := st.Break(t.Context(), "job", l.Owner)
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			st := s.withTable(t)
			r := startTool(t, s.env(), s.args("run", "job", "--ttl", s.ttl, "--", "worker", os.DevNull)...)
			grandchild := readPID(t, r)
			l, err := st.Get(t.Context(), "job")
			require.NoError(t, err)
			take(t, st, l)
			assert.Equal(t, codeLost, r.code())
			assert.Contains(t, r.errs.String(), `lost`)
			assertGone(t, grandchild)
		})
	}

	t.Run("commands of several processes run one at a time", func(t *testing.T) {
		s := open(t)
		s.withTable(t)
		log := filepath.Join(t.TempDir(), "log")
		var wait sync.WaitGroup
		for range 4 {
			wait.Go(func() {
				for range 3 {
					cmd := exec.CommandContext(t.Context(), "leasehold", s.args("run", "nightly", "-q", "--", "visit", log, "1ms", s.password(t))...)
					cmd.Env = s.env()
					out, err := cmd.CombinedOutput()
					assert.NoError(t, err, "%s", out)
				}
			})
		}
		wait.Wait()
		text, err := os.ReadFile(log)
		require.NoError(t, err)
		assert.Equal(t, strings.Repeat("in\nout\n", 12), string(text))
	})
}
