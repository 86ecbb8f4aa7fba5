package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// By default every user may read pg_locks, but sees little about the sessions of other users.
const (
	sessionColumns = `a.pid,
	coalesce(a.usename, ''),
	coalesce(a.application_name, ''),
	coalesce(host(a.client_addr), ''),
	coalesce(a.state, ''),
	coalesce(a.backend_xid::text, '')`

	// wholeTable matches the lock modes that block every write to the table.
	wholeTable = `mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')`
)

// lockersSQL lists the sessions that have locked the whole table $1, or may have locked some of its rows. It omits
// statements that have only just begun, and sessions that are themselves waiting, unless they hold the whole table.
const lockersSQL = `WITH locks AS MATERIALIZED (SELECT * FROM pg_locks)
SELECT ` + sessionColumns + `,
	l.whole
FROM pg_stat_activity AS a
JOIN (
	SELECT pid, bool_or(` + wholeTable + `) AS whole
	FROM locks
	WHERE relation = to_regclass($1)
		AND granted
		AND mode NOT IN ('AccessShareLock', 'ShareUpdateExclusiveLock')
	GROUP BY pid
) AS l USING (pid)
WHERE a.datname = current_database()
	AND (a.state <> 'active' OR a.xact_start < now() - interval '1 s') IS NOT FALSE
	AND (l.whole OR NOT EXISTS (
		SELECT
		FROM locks AS w
		WHERE w.pid = a.pid
			AND NOT w.granted
	))
ORDER BY l.whole DESC, a.xact_start, a.pid
LIMIT 20`

// waiterSQL finds a session that is waiting to lock the whole table $1, as VACUUM FULL does during a backup. The
// following rows are the sessions for which it waits.
const waiterSQL = `SELECT ` + sessionColumns + `,
	a.pid = waiter.pid AS whole
FROM pg_stat_activity AS a, (
	SELECT pid, pg_blocking_pids(pid) AS blockers
	FROM pg_locks
	JOIN pg_stat_activity USING (pid)
	WHERE relation = to_regclass($1)
		AND datname = current_database()
		AND NOT granted
		AND ` + wholeTable + `
	ORDER BY query_start, pid
	LIMIT 1
) AS waiter
WHERE a.pid = waiter.pid
	OR a.pid = ANY (waiter.blockers)
ORDER BY whole DESC, a.xact_start, a.pid
LIMIT 20`

// lockedRowSQL finds a row that another session has locked. It checks the row of the name $1, or all expired rows if $1
// is empty. The row's xmax identifies the locking transaction, unless several transactions have locked the row.
const lockedRowSQL = `SELECT l.name, l.xmax::text
FROM {table} AS l
WHERE CASE
		WHEN l.name = $1
			OR $1 = '' AND l.expires <= clock_timestamp() AND l.xmax::text <> '0'
		THEN NOT EXISTS (
			SELECT
			FROM {table} AS k
			WHERE k.name = l.name
			FOR UPDATE SKIP LOCKED
		)
	END
	AND (l.name = $1 OR $1 = '')
LIMIT 1`

// CheckBlocked returns an error of class [store.ErrUnavailable] if another session prevents the lock from being
// acquired. That session may have an open transaction, for example after [Store.Fence] without a commit, or may hold or
// await a lock on the whole table. The error identifies the session, and says how to end it.
func (s *Store) CheckBlocked(ctx context.Context, name string) error {
	return servererr.BlockFinder(s.findBlock).Check(ctx, name)
}

// explainTimeout adds the blocking session to the error of a wait for a row that has timed out. The server's
// statement_timeout may have ended the wait before the store's own lock timeout.
func (s *Store) explainTimeout(ctx context.Context, name string, err error) error {
	if code(err) != lockTimeout && code(err) != queryCanceled {
		return err
	}
	return servererr.BlockFinder(s.findBlock).Explain(ctx, name, err)
}

// locker is a row of lockersSQL or waiterSQL.
type locker struct {
	servererr.Session
	transaction string
	wholeTable  bool
}

const opBlocked = "look for open transactions"

func (s *Store) findLockers(ctx context.Context, statement string) (lockers []locker, err error) {
	req := request{op: opBlocked, cancel: true, sql: statement, args: []any{s.table.String()}}
	err = s.pool.query(ctx, req, func(rows pgx.Rows) error {
		var l locker
		err := rows.Scan(&l.ID, &l.User, &l.Program, &l.Host, &l.State, &l.transaction, &l.wholeTable)
		lockers = append(lockers, l)
		return err
	})
	return lockers, err
}

// findBlock is a [servererr.BlockFinder]. It looks for a lock on the whole table first, because such a lock would block
// the query about rows.
func (s *Store) findBlock(ctx context.Context, name string) (*servererr.BlockedError, error) {
	lockers, err := s.findLockers(ctx, lockersSQL)
	if err != nil {
		return nil, err
	}
	if len(lockers) > 0 && lockers[0].wholeTable {
		return blockedBy("", lockers[0]), nil
	}

	queue, err := s.findLockers(ctx, waiterSQL)
	if len(queue) > 0 && err == nil {
		blocked := blockedBy("", queue[1:]...)
		blocked.Waiter = &queue[0].Session
		return blocked, nil
	}

	if err != nil || len(lockers) == 0 {
		return nil, err
	}

	var transaction string
	err = s.pool.ask(ctx, opBlocked, s.table.script(lockedRowSQL), []any{name}, &name, &transaction)
	if err != nil || transaction == "" {
		return nil, err
	}
	if i := slices.IndexFunc(lockers, func(l locker) bool { return l.transaction == transaction }); i >= 0 {
		return blockedBy(name, lockers[i]), nil
	}
	return blockedBy(name, lockers...), nil
}

// findVisibleBlock is the [servererr.BlockFinder] of a diagnosis. The diagnosis has already checked the permissions on the
// table, so a denial can only concern the server's views and functions.
func (s *Store) findVisibleBlock(ctx context.Context, name string) (*servererr.BlockedError, error) {
	blocked, err := s.findBlock(ctx, name)
	if denial := denialIn(err); denial != nil {
		return nil, fmt.Errorf("%w: could not look for open transactions: %w", servererr.ErrNotChecked, denial)
	}
	return blocked, err
}

func blockedBy(name string, lockers ...locker) *servererr.BlockedError {
	blocked := &servererr.BlockedError{Name: name, Find: "pg_stat_activity", Kill: "SELECT pg_terminate_backend({id})"}
	for _, l := range lockers {
		blocked.Sessions = append(blocked.Sessions, l.Session)
	}
	return blocked
}
