package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/doctor"
	"github.com/aaravsoft/leasehold/store/internal/server"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

const (
	settingsSQL = `SHOW GLOBAL VARIABLES
WHERE Variable_name IN (
	'log_bin', 'binlog_format', 'max_allowed_packet',
	'transaction_isolation', 'tx_isolation',
	'group_replication_group_name', 'group_replication_consistency'
)`

	// replicationSQL and threadsSQL look for replication. Every user may read the status, but MySQL counts only
	// semisynchronous replicas there. The process list shows the others, but only to a user with the PROCESS privilege.
	replicationSQL = `SHOW GLOBAL STATUS
WHERE Variable_name IN ('Slaves_connected', 'Rpl_semi_sync_source_clients', 'Rpl_semi_sync_master_clients', 'Slave_running')
	AND Value NOT IN ('0', 'OFF')`

	threadsSQL = `SELECT IF(command LIKE 'Binlog Dump%', 'Slaves_connected', 'Slave_running'), 1
FROM information_schema.processlist
WHERE command LIKE 'Binlog Dump%'
	OR user = 'system user' AND state LIKE '%relay log%'`

	// followedSQL finds a replica by its GTIDs, even if its threads are stopped or hidden from this user. Each server runs
	// only one of the two comments.
	followedSQL = `SELECT 1, 1
FROM DUAL
WHERE FALSE
	/*M! OR @@gtid_slave_pos <> ''
		AND @@gtid_slave_pos = @@gtid_current_pos
		AND @@log_bin */
	/*!80000 OR @@global.gtid_executed <> ''
		AND LOCATE(@@server_uuid, @@global.gtid_executed) = 0
		AND @@global.gtid_mode = 'ON' */`

	// connectionsSQL needs no privilege. The process list does not say which program a connection belongs to.
	connectionsSQL = `SHOW GLOBAL STATUS LIKE 'Threads_connected';
SELECT 'server', @@max_connections
UNION ALL
SELECT 'user', @@max_user_connections
UNION ALL
SELECT 'own', COUNT(*)
FROM information_schema.processlist
WHERE user = (
	SELECT user
	FROM information_schema.processlist
	WHERE id = CONNECTION_ID()
)`
)

// Diagnose implements [store.Diagnoser]. After the checks of [Store.DiagnoseReadOnly], it tries everything that locks
// need, with scratch names whose rows expire within about 30 seconds. It writes nothing if an earlier check has found a
// problem, or if the server could be a replica.
func (s *Store) Diagnose(ctx context.Context) []store.Finding {
	trial := doctor.Target{
		Store:    diagnosed{s}, // its Renew has no fallback that would hide a refused batch
		InTx:     s.pool.InTx,
		FenceAll: s.fenceAll,
		Behind:   s.server.Behind,
		Began:    time.Now(),
	}
	return s.server.Diagnose(ctx, diagnosed{s}, server.Checks{Role: s.diagnoseRole, Trial: trial.Run})
}

// DiagnoseReadOnly checks the connection, encryption, the table, the permissions, the settings of the server, its free
// connections, the latency, and each replica of [Config] with its clock. It changes nothing, and needs only the
// permissions that locks need.
func (s *Store) DiagnoseReadOnly(ctx context.Context) []store.Finding {
	return s.server.Diagnose(ctx, diagnosed{s}, server.Checks{Role: s.diagnoseRole})
}

// pairs runs a batch whose result has two columns, and returns that result as a map.
func (s *Store) pairs(ctx context.Context, op, text string) (variables, error) {
	found := variables{}
	err := s.pool.Query(ctx, sqlpool.Call{Op: op, SQL: text, Cancel: true}, func() {}, func(rows *sql.Rows) error {
		var key, value string
		err := rows.Scan(&key, &value)
		found[key] = value
		return err
	})
	return found, err
}

func (s *Store) diagnoseEncryption(ctx context.Context) []store.Finding {
	const check = "encryption"
	const remedy = "unless the network is trusted, give the server a certificate that names its host and that its clients trust, " +
		"and put tls=true into the connection string"

	var own *connection
	var name, cipher string
	err := s.pool.Use(ctx, "check the encryption", func(conn *sql.Conn) error {
		_ = conn.Raw(func(c any) error {
			own = c.(*connection)
			return nil
		})
		return conn.QueryRowContext(ctx, "SHOW SESSION STATUS LIKE 'Ssl_cipher'").Scan(&name, &cipher)
	})
	if err != nil {
		return []store.Finding{servererr.FailedCheck(check, err)}
	}

	return server.Privacy{Encrypted: cipher != "", Verified: own.verifies, Local: own.local}.Findings(remedy)
}

func (s *Store) diagnoseSettings(ctx context.Context) []store.Finding {
	v, err := s.pairs(ctx, "read the settings", settingsSQL)
	if err != nil {
		return []store.Finding{servererr.FailedCheck("settings", err)}
	}

	list := v.findings()
	list = append(list, s.diagnoseQuota(ctx)...)
	return append(list, s.diagnoseConnections(ctx))
}

// diagnoseRole implements [server.Checks.Role].
func (s *Store) diagnoseRole(ctx context.Context) []store.Finding {
	// Each member applies the log of its group.
	if kind := s.seen.load(); kind == onePrimary || kind == severalPrimaries {
		return nil
	}

	f := store.Finding{
		Check: "role",
		Found: "this server replicates another one",
		Remedy: "if it is a replica, connect to the primary, and set read_only here: " +
			"otherwise both servers grant the same locks",
	}

	found, unseen := s.replication(ctx)
	if found["Slave_running"] != "" {
		return []store.Finding{f}
	}

	followed, err := s.pairs(ctx, "look for replication", followedSQL)
	err = cmp.Or(unseen, unlessRefused(err))
	if err != nil {
		return server.UnknownRole(err)
	}

	if len(followed) > 0 && s.seen.load() != galera {
		f.Found = "this server has applied the transactions of another one, and has committed none of its own since"
		return []store.Finding{f}
	}
	return nil
}

func (s *Store) diagnoseConnections(ctx context.Context) store.Finding {
	v, err := s.pairs(ctx, "count the connections", connectionsSQL)
	if err != nil {
		return server.UncountedConnections(err.Error())
	}

	count := func(key string) int {
		n, _ := strconv.Atoi(v[key])
		return n
	}

	c := server.Connections{
		Setting: "max_connections",
		Limit:   count("server"),
		Used:    count("Threads_connected"),
		Own:     count("own"),
		Counted: "all connections of this user, whichever program has opened them",
	}

	if limit := count("user"); limit > 0 && limit-c.Own < c.Limit-c.Used {
		c.Setting = "max_user_connections"
		c.Limit = limit
		c.Used = c.Own
	}
	return c.Finding()
}

// quota matches an hourly resource limit of an account. Both servers omit the limits that are zero.
var quota = regexp.MustCompile(`MAX_[A-Z]+_PER_HOUR \d+`)

// diagnoseQuota warns about any quota, however large, because the store's usage depends on the number of processes.
func (s *Store) diagnoseQuota(ctx context.Context) []store.Finding {
	var account string // it may have the hash of the password, and must not be shown
	query := sqlpool.Call{Op: "read the quotas", SQL: "SHOW CREATE USER CURRENT_USER()", Cancel: true}
	_ = s.pool.Query(ctx, query, func() {}, func(rows *sql.Rows) error { return rows.Scan(&account) })

	quotas := quota.FindAllString(account, -1)
	if quotas == nil {
		return nil
	}

	return []store.Finding{{
		Check: "quota",
		Found: "this account has " + strings.Join(quotas, ", "),
		Remedy: "set it to 0 with ALTER USER … WITH …: " +
			"each process that waits sends thousands of statements an hour, " +
			"and when a quota is used up, held locks are lost",
	}}
}

// durability checks the settings that decide whether a commit is flushed. A session cannot override them.
func durability(flushLog, syncBinlog int) store.Finding {
	var weak, remedies []string
	check := func(name string, value int) {
		if value != 1 {
			weak = append(weak, fmt.Sprint(name, " is ", value))
			remedies = append(remedies, name+" = 1")
		}
	}

	check("innodb_flush_log_at_trx_commit", flushLog)
	check("sync_binlog", syncBinlog)
	if len(weak) == 0 {
		return store.Finding{Check: "durability", Found: "each commit waits for the disk"}
	}

	return store.Finding{
		Check: "durability",
		Found: strings.Join(weak, ", "),
		Remedy: "set " + strings.Join(remedies, " and ") + ": after a crash or a power cut, " +
			"the server may forget locks that were granted",
	}
}

// findings judges the variables of settingsSQL.
func (v variables) findings() (list []store.Finding) {
	if v["log_bin"] == "ON" && v["binlog_format"] == "STATEMENT" {
		list = append(list, store.Finding{
			Check:   "binary log",
			Found:   "binlog_format is STATEMENT",
			Problem: true,
			Remedy:  "set it to ROW or MIXED: the server cannot log the store's changes",
		})
	}

	if v["group_replication_group_name"] != "" && v["group_replication_consistency"] == "EVENTUAL" {
		list = append(list, store.Finding{
			Check: "group",
			Found: "group_replication_consistency is EVENTUAL",
			Remedy: "set it to BEFORE_ON_PRIMARY_FAILOVER: " +
				"a new primary may serve reads before it has applied the last grants",
		})
	}

	// Before version 11.1, MariaDB has only the old name of the variable.
	level := cmp.Or(v["transaction_isolation"], v["tx_isolation"])
	if level == "REPEATABLE-READ" || level == "SERIALIZABLE" {
		list = append(list, store.Finding{
			Check: "isolation",
			Found: "the server's default is " + strings.ReplaceAll(level, "-", " ") +
				"; DoTx uses READ COMMITTED unless it is given mutex.WithIsolation",
		})
	}

	if size, _ := strconv.Atoi(v["max_allowed_packet"]); size < 16<<20 {
		list = append(list, store.Finding{
			Check:  "requests",
			Found:  fmt.Sprintf("max_allowed_packet is %d bytes", size),
			Remedy: "set it to 16M or more: a request for many locks with long names or notes may fail",
		})
	}
	return list
}

// replication returns the counters of replicationSQL that are not zero, as far as this user can tell.
func (s *Store) replication(ctx context.Context) (variables, error) {
	found, statusErr := s.pairs(ctx, "look for replication", replicationSQL)
	threads, threadsErr := s.pairs(ctx, "look for replication", threadsSQL)
	maps.Copy(found, threads)
	return found, cmp.Or(unlessRefused(statusErr), unlessRefused(threadsErr))
}

// replicated also reports semisynchronous replicas: when they are slow, the primary stops waiting for them.
func (s *Store) replicated(ctx context.Context) string {
	found, _ := s.replication(ctx) // diagnoseRole reports an error
	delete(found, "Slave_running")
	if len(found) == 0 {
		return ""
	}
	return "another server replicates this one"
}
