package postgres

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/internal/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/dial"
	"github.com/aaravsoft/leasehold/store/internal/nodes"
)

const (
	nodeSQL = `SELECT pg_postmaster_start_time(), current_setting('server_version'), current_database()::text, current_user::text, pg_is_in_recovery(),
	current_setting('fsync'), current_setting('default_transaction_isolation'), clock_timestamp()`

	// An ordinary user sees the rows, but NULL as their state.
	standbysSQL = `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state IS DISTINCT FROM 'sync'
	OR current_setting('synchronous_commit') = 'local')`

	permissionsSQL = `SELECT r FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS r WHERE NOT has_table_privilege(to_regclass($1), r)
UNION ALL SELECT 'USAGE of the sequence of tokens' WHERE NOT has_sequence_privilege(to_regclass($2), 'USAGE')`
)

// Diagnose implements [store.Diagnoser]. It checks the connection, encryption, the table, the user's permissions, the
// settings of the server, the time of a round trip, and each replica of [Config] with its clock. It needs only the
// permissions that locks need.
func (s *Store) Diagnose(ctx context.Context) []store.Finding {
	primary, err := s.pool.node(ctx)
	if err != nil {
		return append([]store.Finding{servererr.FailedCheck("connection", err)}, s.warnings...)
	}
	list := []store.Finding{primary.connection(), s.encryption(ctx)}
	list = append(list, s.warnings...)
	list = append(list, s.diagnoseTable(ctx)...)
	list = append(list, primary.settings()...)
	if !slices.ContainsFunc(list, func(f store.Finding) bool { return f.Problem }) { // otherwise it could fail for a reason that is reported already
		list = append(list, store.CheckRoundTrip(ctx, s))
	}
	if len(s.replicas.Nodes) == 0 && s.replicates(ctx) {
		return append(list, store.Finding{
			Check: "replicas", Found: "none are named, but another server replicates this one",
			Remedy: "if it can become primary without the last commits, two processes can hold a lock: name all nodes with Config.Replicas or --replica",
		})
	}
	return append(list, s.replicas.Diagnose(ctx, primary.Server)...)
}

// replicates reports whether the server shows a follower for which commits may not wait.
func (s *Store) replicates(ctx context.Context) (found bool) {
	err := s.pool.query(ctx, call{op: "find standbys", ends: true, sql: standbysSQL}, func(rows pgx.Rows) error { return rows.Scan(&found) })
	return err == nil && found // an administrator may have closed the view
}

// node describes a server, as reported by itself.
type node struct {
	nodes.Server
	version, database, user, fsync, isolation string
}

func (p *pool) node(ctx context.Context) (n node, err error) {
	err = n.ReadClock(func() (now time.Time, err error) {
		var started time.Time
		err = p.query(ctx, call{op: "first query", ends: true, sql: nodeSQL}, func(rows pgx.Rows) error {
			return rows.Scan(&started, &n.version, &n.database, &n.user, &n.Replica, &n.fsync, &n.isolation, &now)
		})
		n.Name = serverName(started)
		return now, err
	})
	return n, err
}

// Describe implements [nodes.Node].
func (r *replica) Describe(ctx context.Context) (nodes.Server, error) {
	n, err := r.pool.node(ctx)
	return n.Server, err
}

func (n node) connection() store.Finding {
	f := store.Finding{Check: "connection", Found: fmt.Sprintf("PostgreSQL %s, database %s as %s", n.version, n.database, n.user)}
	if n.Replica {
		f.Found += "; the server is a standby"
		f.Remedy = "connect to the primary: name all nodes in the URL, postgres://USER@A,B,C/DATABASE"
		f.Problem = true
	}
	return f
}

func (s *Store) encryption(ctx context.Context) store.Finding {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return servererr.FailedCheck("encryption", s.pool.classify(ctx, "connect", false, err))
	}
	defer conn.Release()
	socket := conn.Conn().PgConn().Conn()
	_, encrypted := socket.(*tls.Conn)
	switch local := dial.Local(socket); {
	case encrypted && (local || dial.Verifies(conn.Conn().Config().TLSConfig)):
		return store.Finding{Check: "encryption", Found: "requests are encrypted"}
	case encrypted:
		return store.Finding{Check: "encryption", Found: "requests are encrypted, but the server's certificate is not checked",
			Remedy: "put sslmode=verify-full into the URL, unless the network is trusted"}
	case local:
		return store.Finding{Check: "encryption", Found: "the connection stays on this machine"}
	}
	return store.Finding{Check: "encryption", Found: "requests are not encrypted", Remedy: "put sslmode=verify-full into the URL, unless the network is trusted"}
}

func (s *Store) diagnoseTable(ctx context.Context) []store.Finding {
	_, exists, err := s.exists(ctx)
	if err != nil {
		return []store.Finding{servererr.FailedCheck("table", err)}
	}
	if !exists {
		return []store.Finding{{Check: "table", Found: s.table.String() + " or its sequence does not exist", Problem: true,
			Remedy: "create it with leasehold schema --apply, or in Go with EnsureSchema"}}
	}
	wrong, err := s.differences(ctx)
	if err != nil {
		return []store.Finding{servererr.FailedCheck("table", err)}
	}
	table := store.Finding{Check: "table", Found: s.table.String() + " is correct"}
	if len(wrong) > 0 {
		table = store.Finding{Check: "table", Found: s.table.String() + ": " + strings.Join(wrong, "; "), Problem: true,
			Remedy: "change it to what the script of Schema (leasehold schema) creates"}
	}
	missing, err := s.texts(ctx, "check the permissions", permissionsSQL, s.table.String(), s.table.tokens())
	if err != nil {
		return []store.Finding{table, servererr.FailedCheck("permissions", err)}
	}
	permissions := store.Finding{Check: "permissions", Found: "this user has all that locks need"}
	if len(missing) > 0 {
		permissions = store.Finding{Check: "permissions", Found: "this user lacks " + strings.Join(missing, ", ") + " on " + s.table.String(), Problem: true,
			Remedy: "grant them with the script of Grants (leasehold schema --grant ROLE)"}
	}
	list := []store.Finding{table, permissions, s.diagnoseIndexes(ctx), s.diagnoseTokens(ctx)}
	if !table.Problem && !permissions.Problem {
		list = append(list, servererr.BlockFinder(s.findBlock).Diagnose(ctx))
	}
	return list
}

// indexesSQL lists the indexes that can refuse a grant: invalid ones, and unique ones without the name.
const indexesSQL = `SELECT format('%s is %s', i.indexrelid::regclass, CASE WHEN i.indisvalid THEN 'unique' ELSE 'invalid' END)
FROM pg_index AS i JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attname = 'name'
WHERE i.indrelid = to_regclass($1) AND (NOT i.indisvalid OR i.indisunique AND a.attnum <> ALL (i.indkey)) ORDER BY 1`

func (s *Store) diagnoseIndexes(ctx context.Context) store.Finding {
	odd, err := s.texts(ctx, "check the indexes", indexesSQL, s.table.String())
	switch {
	case err != nil:
		return servererr.FailedCheck("indexes", err)
	case len(odd) > 0:
		return store.Finding{Check: "indexes", Found: strings.Join(odd, "; "),
			Remedy: "such an index can make grants fail: remove it with DROP INDEX CONCURRENTLY, unless it is still being built"}
	}
	return store.Finding{Check: "indexes", Found: "all are valid"}
}

func (s *Store) diagnoseTokens(ctx context.Context) store.Finding {
	restarted, _, err := s.tokensRestarted(ctx)
	switch {
	case err != nil:
		return servererr.FailedCheck("tokens", err)
	case restarted:
		return store.Finding{Check: "tokens", Problem: true,
			Found:  "the sequence " + s.table.tokens() + " has started again, as after logical replication: new fencing tokens are smaller than old ones",
			Remedy: "let its owner run leasehold schema --apply, or EnsureSchema"}
	}
	return store.Finding{Check: "tokens", Found: "from the sequence " + s.table.tokens()}
}

func (n node) settings() []store.Finding {
	disk := store.Finding{Check: "durability", Found: "fsync is " + n.fsync}
	if n.fsync == "off" {
		disk.Remedy = "set fsync = on: when the machine loses its power, the server forgets locks that were granted"
	}
	isolation := store.Finding{Check: "isolation", Found: n.isolation}
	if n.isolation != "read committed" {
		isolation.Remedy = "ALTER ROLE … SET default_transaction_isolation = 'read committed': with this level, contention fails statements that would succeed"
	}
	return []store.Finding{disk, isolation}
}
