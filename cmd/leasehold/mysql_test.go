package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

func TestMySQL(t *testing.T) {
	t.Parallel()
	server := mysqltest.Shared(t)
	database := server.Database(t)
	env := []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + mysqltest.URL(server.Address(), database)}

	code, _, errs := inProcess(t, env, "run", "nightly", "--", "true")
	assert.Equal(t, codeMisconfigured, code)
	assert.Contains(t, errs, "leasehold schema --apply")
	_, err := server.Ask(t.Context(), "CREATE USER "+database+" IDENTIFIED BY '"+secret+"'")
	require.NoError(t, err)
	code, _, errs = inProcess(t, env, "schema", "--apply", "--grant", database)
	require.Zero(t, code, errs)
	_, out, _ := inProcess(t, env, "schema")
	assert.Contains(t, out, "ENGINE = InnoDB")

	env[1] = storeVar + "=mysql://" + database + "@" + server.Address() + "/" + database
	code, _, errs = inProcess(t, env, "list")
	assert.Equal(t, codeMisconfigured, code)
	assert.Contains(t, errs, "--password-file")

	password := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(password, []byte(secret+"\n"), 0o600))
	for _, step := range []struct {
		args []string
		want string
	}{
		{[]string{"run", "nightly", "--min-hold", "1h", "--", "true"}, ""},
		{[]string{"list"}, "nightly"},
		{[]string{"history", "nightly"}, ""},
		{[]string{"doctor"}, "innodb_flush_log_at_trx_commit is 2"},
		{[]string{"bench", "--duration", "1s"}, "TTL"},
	} {
		code, out, errs = inProcess(t, env, append([]string{"--password-file", password}, step.args...)...)
		assert.Zero(t, code, "%v: %s%s", step.args, out, errs)
		assert.Contains(t, out, step.want)
		assert.NotContains(t, out+errs, secret)
	}
}

func TestReadingWorksOnAMySQLReplicaAndNeedsOnlySelect(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	primary := mysqltest.Start(t)
	replica, database := primary.Replica(t, ""), primary.Database(t)
	run := func(address, command string) (int, string) {
		code, out, errs := inProcess(t, []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + address}, strings.Fields(command)...)
		return code, out + errs
	}
	for _, command := range []string{"schema --apply", "run nightly --min-hold 1h -- true"} {
		code, said := run(mysqltest.URL(primary.Address(), database), command)
		require.Zero(t, code, said)
	}
	_, err := primary.Ask(t.Context(), "CREATE USER viewer; GRANT SELECT ON "+database+".leasehold_leases TO viewer")
	require.NoError(t, err)
	require.NoError(t, replica.CatchUp(t.Context(), primary))

	for _, command := range []string{"list", "show nightly", "history nightly", "check nightly --within 1h"} {
		code, said := run("mysql://viewer@"+replica.Address()+"/"+database, command)
		assert.Zero(t, code, "%s: %s", command, said)
		assert.NotContains(t, said, "warning")
	}
	address := mysqltest.URL(replica.Address(), database)
	for _, command := range []string{"list --store " + address + "&allow-replica=false", "schema --apply"} {
		code, said := run(address, command)
		assert.NotZero(t, code, command)
		assert.Contains(t, said, "the server is read-only", command)
	}
}

func TestCommandsThatOnlyReadCommitNothingOnAWritableReplica(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	primary := mysqltest.Start(t)
	replica, database := primary.Replica(t, ""), primary.Database(t)
	run := func(hosts, command string) int {
		code, _, _ := inProcess(t, []string{"PATH=" + os.Getenv("PATH"), storeVar + "=" + mysqltest.URL(hosts, database)}, strings.Fields(command)...)
		return code
	}
	ask := func(statement string) string {
		result, err := replica.Ask(t.Context(), statement)
		require.NoError(t, err)
		return result
	}
	require.Zero(t, run(primary.Address(), "schema --apply"))
	require.Zero(t, run(primary.Address(), "run nightly --min-hold 1h -- true"))
	require.NoError(t, replica.CatchUp(t.Context(), primary))
	ask("SET GLOBAL read_only = OFF")
	transactions := "SELECT @@global.gtid_executed"
	if mysqltest.MariaDB() {
		transactions = "SELECT @@gtid_binlog_state"
		ask("SET GLOBAL rpl_semi_sync_master_timeout = 1, GLOBAL rpl_semi_sync_master_enabled = ON")
	}

	before := ask(transactions)
	require.Zero(t, run(replica.Address(), "list"))
	for _, hosts := range []string{replica.Address(), primary.Address() + "," + replica.Address()} {
		for _, command := range []string{"list", "show nightly", "show free", "history", "history nightly", "check nightly --within 1h", "doctor", "schema"} {
			run(hosts, command)
			require.Equal(t, before, ask(transactions), "%s on %s", command, hosts)
		}
	}
}
