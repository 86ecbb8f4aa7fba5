package mssql_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// bystanders is the number of live rows that no call of [realPlans] names. Its calls need far fewer reads.
const bystanders = 20000

// planner says how to mislead a server's planner, and how to count what its plans have read.
type planner struct {
	analyzeSQL string
	readsSQL   string // for the table @p1
	mostReads  int64
	replicas   bool // the server can confirm leases
}

var (
	// SQL Server counts the plans that scan, or use another index than the key. Only the sweep may do so, once.
	plannerOfSQLServer = planner{
		analyzeSQL: `UPDATE STATISTICS {table} WITH NORECOMPUTE`,
		readsSQL: `SELECT COALESCE(SUM(user_scans + CASE WHEN index_id = 1 THEN 0 ELSE user_seeks END), 0)
			FROM sys.dm_db_index_usage_stats WHERE database_id = DB_ID() AND object_id = OBJECT_ID(@p1)`,
		mostReads: 1,
		replicas:  true,
	}
	// Babelfish counts rows. A single plan that does not use the key reads all bystanders.
	plannerOfBabelfish = planner{
		analyzeSQL: `CREATE INDEX counts ON {table} (RenewedAtUtc); DROP INDEX counts ON {table};`, // it has no ANALYZE, but this counts the rows too
		readsSQL: `SELECT CAST(seq_tup_read + (SELECT SUM(idx_tup_read) FROM pg_catalog.pg_stat_user_indexes WHERE relid = t.relid) AS BIGINT)
			FROM pg_catalog.pg_stat_user_tables AS t WHERE relid = CAST(OBJECT_ID(@p1) AS oid)`,
		mostReads: bystanders - 1,
	}
)

// realPlans checks that the statements find each row by its key, in a full table whose statistics say that it is empty.
// open returns a store for an address, and a function that closes all its sessions.
func realPlans(t *testing.T, db *sql.DB, dsn string, p planner, open func(dsn string, cfg mssql.Config) (*mssql.Store, func())) {
	s := &site{cfg: mssql.Config{Schema: "leasehold_test", Table: fmt.Sprint("Plans ", time.Now().UnixNano())}}
	address, err := url.Parse(dsn)
	require.NoError(t, err)
	address.RawQuery += "&app+name=" + url.QueryEscape(s.cfg.Table)
	reads := func() (n int64) {
		require.EventuallyWithT(t, func(c *assert.CollectT) { // Babelfish may add a session's reads only when it ends
			var sessions int
			require.NoError(c, db.QueryRow(`SELECT COUNT(*) FROM sys.dm_exec_sessions WHERE program_name = @p1`, s.cfg.Table).Scan(&sessions))
			require.Zero(c, sessions)
		}, time.Minute, 100*time.Millisecond)
		require.NoError(t, db.QueryRow(p.readsSQL, s.sql("{table}")).Scan(&n))
		return n
	}

	setup, err := sql.Open("sqlserver", address.String())
	require.NoError(t, err)
	schema, err := mssql.Schema(s.cfg)
	require.NoError(t, err)
	exec(t, setup, schema)
	t.Cleanup(func() { exec(t, db, s.sql("DROP TABLE {table}")) })
	addBystanders(t, setup, s)
	exec(t, setup, s.sql("DELETE FROM {table}"))
	exec(t, setup, s.sql(p.analyzeSQL))
	addBystanders(t, setup, s)
	require.NoError(t, setup.Close())

	before := reads()
	st, closeAll := open(address.String(), s.cfg)
	mssql.StopSweeps(st)
	batchedCases(t, st, func(calls func()) int { calls(); return 0 })
	contendedCases(t, st)
	held, lost := claim("held", time.Hour), claim("lost", time.Hour)
	grant(t, st, held)
	results, err := st.Renew(t.Context(), []store.Claim{held, lost})
	require.NoError(t, err)
	assert.ErrorIs(t, results[1].Err, store.ErrLost)
	seekingCases(t, st, p.replicas)
	closeAll()
	read := reads() - before
	t.Log("reads:", read)
	assert.LessOrEqual(t, read, p.mostReads)
}

func addBystanders(t *testing.T, db *sql.DB, s *site) {
	rows := make([]map[string]string, bystanders)
	for i := range rows {
		rows[i] = map[string]string{"n": fmt.Sprint("bystander ", i)}
	}
	list, err := json.Marshal(rows)
	require.NoError(t, err)
	exec(t, db, s.sql(`DECLARE @now DATETIMEOFFSET = SYSUTCDATETIME(), @until DATETIMEOFFSET = DATEADD(hour, 1, SYSUTCDATETIME());
		INSERT INTO {table} (LeaseName, OwnerInstanceId, AcquiredAtUtc, RenewedAtUtc, ExpiresAtUtc)
		SELECT n, N'another', @now, @now, @until FROM OPENJSON(@p1) WITH (n NVARCHAR(200))`), string(list))
}

// seekingCases sends each statement for many names that has no counterpart for one name. It sweeps once.
func seekingCases(t *testing.T, st *mssql.Store, replicas bool) {
	taken := grant(t, st, claim("taken", time.Hour))
	grant(t, st, claim("expired", time.Millisecond))
	for _, free := range []string{"free", `"free"`} { // Babelfish has another statement for quotes
		found, err := st.Survey(t.Context(), []string{"taken", free})
		require.NoError(t, err)
		assert.Equal(t, []string{free}, found.Free)
		assert.Equal(t, taken.Owner, found.Latest.Owner)
	}
	free, err := mssql.FreeNames(t.Context(), st, "taken", "free")
	require.NoError(t, err)
	assert.Equal(t, []string{"free"}, free)
	if replicas {
		expiries, err := mssql.ReadExpiries(t.Context(), st, taken)
		require.NoError(t, err)
		assert.Equal(t, []time.Time{taken.Expires}, expiries)
	}

	time.Sleep(2 * engine.WindowsClockStep) // until the row has expired
	mssql.Sweep(t.Context(), st)
	free, err = mssql.FreeNames(t.Context(), st, "taken", "expired")
	require.NoError(t, err)
	assert.Equal(t, []string{"expired"}, free)
}

func TestSetsReplicasAndSweepsWorkWithoutHints(t *testing.T) {
	for _, hint := range []string{"FORCESEEK", "LOOP JOIN"} {
		bubble(t, hint, func(t *testing.T) {
			sim := server(t)
			st := ready(t, sim)
			mssql.StopSweeps(st)
			refused := sim.Node.Fail(engine.BeforeStatement, engine.Match{Contains: hint}, -1, sqlerr.New(8622, "no plan with these hints"))
			seekingCases(t, st, true)
			assert.Positive(t, refused.Hits())
		})
	}
}
