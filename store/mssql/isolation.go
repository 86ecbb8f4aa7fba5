package mssql

import (
	"context"
	"database/sql"
	"strings"
)

// isolationSQL needs no permission, because every login may see its own session.
const isolationSQL = `SELECT transaction_isolation_level
FROM sys.dm_exec_sessions
WHERE session_id = @@SPID`

// isolationLevels has the meanings of the result of isolationSQL.
var isolationLevels = map[int]sql.IsolationLevel{
	1: sql.LevelReadUncommitted,
	2: sql.LevelReadCommitted,
	3: sql.LevelRepeatableRead,
	4: sql.LevelSerializable,
	5: sql.LevelSnapshot,
}

// restoreIsolation implements [dialect.Rules.Restore]. It is called before a transaction at the given level, and
// returns the statement that will restore the session's current level, or "" if the level does not change.
//
// SQL Server keeps the isolation level of a transaction for the rest of the session, even after a reset. Without that
// statement, the application's later queries would run at the level of DoTx.
func restoreIsolation(ctx context.Context, conn *sql.Conn, level sql.IsolationLevel) (string, error) {
	if level == sql.LevelDefault {
		return "", nil
	}

	var number int
	err := selectOne(ctx, conn, &number, isolationSQL)
	if err != nil {
		// Only a broken connection or a done context is reported here. [Store.Fence] reads the same view later, and
		// can explain any other error.
		if breaksConnection(err) || ctx.Err() != nil {
			return "", err
		}
	}

	before, known := isolationLevels[number]
	if !known {
		before = sql.LevelReadCommitted // the level of a new session
	}
	if before == level {
		return "", nil
	}
	return "SET TRANSACTION ISOLATION LEVEL " + strings.ToUpper(before.String()), nil
}
