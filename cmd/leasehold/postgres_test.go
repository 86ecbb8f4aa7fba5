package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// postgresCluster is a primary with a standby. The steps of TestPostgres share it, because it takes seconds to start.
type postgresCluster struct {
	primary, standby *pgtest.Server
	store            *postgres.Store
	env              []string // selects the role app, which has no special permissions
	passwordFile     string
	other            store.Claim // the lock of another process
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	primary := pgtest.Start(t, "wal_level = logical") // only then does a publication matter
	p := postgresCluster{
		primary: primary, standby: primary.Standby(t, "b", ""), store: must(postgres.Open(primary.DSN(), postgres.Config{})),
		env:          []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + strings.Replace(primary.DSN(), "postgres@", "app@", 1)},
		passwordFile: filepath.Join(t.TempDir(), "password"),
		other:        store.Claim{Name: "nightly", Owner: store.NewOwner("web1"), TTL: time.Hour},
	}
	defer p.store.Close()
	require.NoError(t, os.WriteFile(p.passwordFile, []byte(secret+"\n"), 0o600))

	p.createSchema(t)
	t.Run("the standby confirms locks and pauses", p.testReplicas)
	t.Run("bench measures the standby, and leaves no rows", p.testBench)
	t.Run("run, show and break see another holder", p.testOtherHolder)
	t.Run("every subcommand names the session that blocks a name", p.testBlockedName)
	t.Run("doctor and run name a session that waits for the whole table", p.testBlockedTable)
	t.Run("reading needs only SELECT, and works on a standby", p.testReadOnly)
	t.Run("--grant finds the primary behind a standby", p.testGrantBehindStandby)
	t.Run("--apply creates a published table, and says what the subscribers need", p.testPublication)
	t.Run("a write to the standby is unavailable", p.testWriteToStandby)
	t.Run("a server that is down is unavailable", p.testServerDown)
}

// withReplicas returns the flags with which both servers must confirm each lock.
func (p postgresCluster) withReplicas() []string {
	return []string{"--password-file", p.passwordFile, "--replica", "postgres://" + p.primary.Address(), "--replica", "postgres://" + p.standby.Address()}
}

func (p postgresCluster) createSchema(t *testing.T) {
	admin := []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + p.primary.DSN()}
	code, _, errs := inProcess(t, admin, "run", "nightly", "--", "true")
	assert.Equal(t, codeMisconfigured, code)
	assert.Contains(t, errs, "leasehold schema --apply")
	_, err := p.primary.Ask(t.Context(), "CREATE ROLE app LOGIN")
	require.NoError(t, err)
	code, out, errs := inProcess(t, admin, "schema", "--apply", "--grant", "app")
	require.Zero(t, code, errs)
	assert.Equal(t, "the table is ready; app has the permissions\n", out)
	code, out, _ = inProcess(t, admin, "schema")
	assert.Zero(t, code)
	assert.Contains(t, out, "CREATE TABLE IF NOT EXISTS")
}

func (p postgresCluster) testPublication(t *testing.T) {
	must(p.primary.Ask(t.Context(), "CREATE PUBLICATION everything FOR ALL TABLES"))
	defer func() { must(p.primary.Ask(t.Context(), "DROP PUBLICATION everything")) }()
	admin := []string{storeVar + "=" + p.primary.DSN()}
	const advice = "on each PostgreSQL subscriber"

	code, out, _ := inProcess(t, admin, "doctor", "--json", "--table", "published")
	assert.Equal(t, codeMisconfigured, code)
	assert.Contains(t, out, advice)

	code, out, errs := inProcess(t, admin, "schema", "--apply", "--table", "published")
	require.Zero(t, code, errs)
	assert.Equal(t, "the table is ready\n", out)
	assert.Contains(t, errs, `the publication "everything"`)
	assert.Contains(t, errs, advice)
	assert.Contains(t, errs, "REFRESH PUBLICATION")

	code, _, errs = inProcess(t, admin, "schema", "--apply", "--table", "published")
	assert.Zero(t, code)
	assert.Empty(t, errs, "the table is no longer new")
}

func (p postgresCluster) testReplicas(t *testing.T) {
	confirmed := p.withReplicas()
	code, _, errs := inProcess(t, p.env, append(confirmed, "run", "nightly", "--", "true")...)
	assert.Zero(t, code, errs)
	assert.Empty(t, errs)
	for _, args := range [][]string{{"pause", "weekly", "--for", "1h", "--slots", "1"}, {"resume", "weekly"}} {
		code, _, errs = inProcess(t, p.env, append(confirmed, args...)...)
		assert.Zero(t, code, errs)
		rows, err := p.standby.Ask(t.Context(), "SELECT count(*)::text FROM leasehold.leases WHERE name = 'weekly'")
		require.NoError(t, err)
		assert.Equal(t, args[0] == "pause", rows == "1", "the standby after %s", args[0])
	}
	code, out, errs := inProcess(t, p.env, append(confirmed, "doctor")...)
	assert.Zero(t, code, out+errs)
	assert.Contains(t, out, fmt.Sprintf("replica %s", p.standby.Address()))
}

func (p postgresCluster) testBench(t *testing.T) {
	measured := regexp.MustCompile(`(?s)confirm +\d.*\nConfirmTimeout +\d`)
	var out string
	for d := 2 * time.Second; !measured.MatchString(out) && d < time.Minute; d *= 2 { // a busy machine needs longer
		code, stdout, errs := inProcess(t, p.env, append(p.withReplicas(), "bench", "--duration", d.String())...)
		out = stdout
		assert.Zero(t, code, out+errs)
	}
	assert.Regexp(t, measured, out)

	for row, err := range p.store.List(t.Context(), "leasehold-bench/") {
		require.NoError(t, err)
		assert.Fail(t, "bench has left a lease", row.Name)
	}
}

func (p postgresCluster) testOtherHolder(t *testing.T) {
	_, err := p.store.Acquire(t.Context(), p.other)
	require.NoError(t, err)
	code, _, errs := inProcess(t, p.env, "run", "nightly", "-n", "--", "true")
	assert.Equal(t, codeHeld, code)
	assert.Contains(t, errs, "held by web1 since")
	code, out, _ := inProcess(t, p.env, "show", "nightly")
	assert.Zero(t, code)
	assert.Contains(t, out, p.other.Owner)
	code, _, errs = inProcess(t, p.env, "break", "nightly", "--owner", p.other.Owner, "--now")
	assert.Zero(t, code, errs)
}

func (p postgresCluster) testBlockedName(t *testing.T) {
	grant, err := p.store.Acquire(t.Context(), p.other)
	require.NoError(t, err)
	conn, err := pgx.Connect(t.Context(), p.primary.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	require.NoError(t, p.store.Fence(t.Context(), tx, grant))
	_, err = p.primary.Ask(t.Context(), "UPDATE leasehold.leases SET expires = acquired")
	require.NoError(t, err)
	for command, want := range map[string]int{
		"show nightly": codeUnavailable, "break nightly": codeUnavailable, "break nightly --owner " + p.other.Owner: codeUnavailable,
		"run nightly -n --ttl 15s -- true": codeUnavailable, "doctor": codeMisconfigured,
	} {
		code, out, errs := inProcess(t, p.env, strings.Fields(command)...)
		assert.Equal(t, want, code, command)
		assert.Contains(t, out+errs, fmt.Sprintf("pg_terminate_backend(%d)", conn.PgConn().PID()), command)
	}
}

func (p postgresCluster) testBlockedTable(t *testing.T) {
	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), p.primary.DSN())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return conn
	}
	backup, vacuum := connect(), connect()
	_, err := backup.Exec(t.Context(), "BEGIN; LOCK leasehold.leases IN ACCESS SHARE MODE")
	require.NoError(t, err)
	running := vacuum.PgConn().Exec(t.Context(), "VACUUM FULL leasehold.leases")
	require.Eventually(t, func() bool { return p.store.CheckBlocked(t.Context(), "any") != nil }, time.Minute, 10*time.Millisecond)
	for command, want := range map[string]int{"run weekly -n --ttl 3s -- true": codeUnavailable, "doctor": codeMisconfigured} {
		code, out, errs := inProcess(t, p.env, strings.Fields(command)...)
		assert.Equal(t, want, code, command)
		assert.Contains(t, out+errs, fmt.Sprintf("pg_terminate_backend(%d)", vacuum.PgConn().PID()), command)
		assert.Contains(t, out+errs, fmt.Sprint(backup.PgConn().PID()), command)
	}
	require.NoError(t, backup.Close(t.Context()))
	require.NoError(t, running.Close())
}

func (p postgresCluster) testReadOnly(t *testing.T) {
	_, err := p.primary.Ask(t.Context(), "CREATE ROLE viewer LOGIN; ALTER ROLE viewer SET default_transaction_read_only = on; "+
		"GRANT USAGE ON SCHEMA leasehold TO viewer; GRANT SELECT ON leasehold.leases TO viewer")
	require.NoError(t, err)
	grant, err := p.store.Acquire(t.Context(), store.Claim{Name: "monthly", Owner: p.other.Owner, TTL: time.Hour})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		found, _ := p.standby.Ask(t.Context(), "SELECT name FROM leasehold.leases WHERE name = 'monthly'")
		return found == grant.Name
	}, time.Minute, 10*time.Millisecond)
	for _, server := range []*pgtest.Server{p.primary, p.standby} {
		viewer := strings.Replace(server.DSN(), "postgres@", "viewer@", 1)
		for _, command := range []string{"list", "show monthly"} {
			code, out, errs := inProcess(t, p.env, strings.Fields("--store "+viewer+" "+command)...)
			assert.Zero(t, code, errs)
			assert.Contains(t, out, "web1")
			assert.Empty(t, errs)
		}
		for _, command := range []string{"history monthly", "check monthly --within 1h"} {
			code, out, errs := inProcess(t, p.env, strings.Fields("--store "+viewer+" "+command)...)
			assert.Equal(t, codeNoMatch, code, errs)
			assert.Contains(t, out+errs, "is known in")
		}
	}
}

func (p postgresCluster) testGrantBehindStandby(t *testing.T) {
	both := strings.Replace(p.primary.DSN(), p.primary.Address(), p.standby.Address()+","+p.primary.Address(), 1)
	code, _, errs := inProcess(t, p.env, "--store", both, "schema", "--apply", "--grant", "app")
	assert.Zero(t, code, errs)
}

func (p postgresCluster) testWriteToStandby(t *testing.T) {
	code, _, errs := inProcess(t, p.env, "--store", p.standby.DSN(), "break", "monthly")
	assert.Equal(t, codeUnavailable, code)
	assert.Contains(t, errs, "may be failing over; if not")
}

func (p postgresCluster) testServerDown(t *testing.T) {
	require.NoError(t, p.primary.Kill())
	code, _, errs := inProcess(t, p.env, "--password-file", p.passwordFile, "list")
	assert.Equal(t, codeUnavailable, code, errs)
	assert.NotContains(t, errs, secret)
	assert.Equal(t, 1, strings.Count(errs, "\n"), "an error is one line: %s", errs)
}
