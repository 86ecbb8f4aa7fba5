package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/servererr"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

const (
	// lockedRowSQL finds a row with the condition %s that another session has locked.
	lockedRowSQL = `SELECT l.name, 1 FROM %[1]s AS l WHERE CASE WHEN %[2]s
	THEN (SELECT 1 FROM %[1]s AS k FORCE INDEX (PRIMARY) WHERE k.name = l.name FOR UPDATE SKIP LOCKED) IS NULL END AND %[2]s LIMIT 1`

	// lockersSQL lists the transactions that have locked rows of any table, except the store's own texts. It needs the
	// permission PROCESS.
	lockersSQL = `SELECT p.id, p.user, p.host, IF(p.command = 'Sleep', 'idle', 'active') FROM information_schema.innodb_trx AS t
	JOIN information_schema.processlist AS p ON p.id = t.trx_mysql_thread_id
	WHERE t.trx_rows_locked > 0 AND COALESCE(t.trx_query, '') NOT REGEXP '@claims|@name' ORDER BY t.trx_started LIMIT 20`
)

// CheckBlocked returns an error of class [store.ErrUnavailable] if an open transaction keeps others from taking the
// name, as after [Store.Fence] without a commit. The error says how to end it, and names the session if this user has the
// permission PROCESS.
func (s *Store) CheckBlocked(ctx context.Context, name string) error {
	return servererr.BlockFinder(s.findBlock).Check(ctx, name)
}

const opBlocked = "look for open transactions"

// findBlock is a [servererr.BlockFinder].
func (s *Store) findBlock(ctx context.Context, name string) (*servererr.BlockedError, error) {
	which := "l.expires <= UTC_TIMESTAMP(6)"
	if name != "" {
		which = "l.name = " + literal(name)
	}
	found, err := s.pairs(ctx, opBlocked, fmt.Sprintf(lockedRowSQL, s.table, which))
	if number(err) == lockTimeout {
		return blockedBy(""), nil
	}
	for name := range found {
		// Each write locks its row for a moment.
		_, err = s.pairs(ctx, opBlocked, fmt.Sprintf("SELECT name, 1 FROM %s WHERE name = %s FOR UPDATE", s.table, literal(name)))
		if number(err) == lockTimeout {
			return s.findSessions(ctx, name)
		}
	}
	return nil, err
}

// findSessions is a [servererr.BlockFinder] for a name that is known to be blocked.
func (s *Store) findSessions(ctx context.Context, name string) (*servererr.BlockedError, error) {
	blocked := blockedBy(name)
	_ = s.pool.Query(ctx, sqlpool.Call{Op: opBlocked, SQL: lockersSQL}, func() {}, func(rows *sql.Rows) error { // most users must not know
		var one servererr.Session
		err := rows.Scan(&one.ID, &one.User, &one.Host, &one.State)
		blocked.Sessions = append(blocked.Sessions, one)
		return err
	})
	return blocked, nil
}

func blockedBy(name string) *servererr.BlockedError {
	return &servererr.BlockedError{Name: name, Find: "information_schema.innodb_trx", Kill: "KILL {id}"}
}
