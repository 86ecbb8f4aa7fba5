package freeze

import (
	"context"
	"database/sql"
	"errors"
)

// BetweenWrites calls stop while no other process can write to an SQLite file. A process that was stopped during a write
// would keep the file locked, and so keep out every next holder. The caller must link the driver modernc.org/sqlite.
func BetweenWrites(ctx context.Context, path string, stop func()) (err error) {
	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(60000)")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()

	stop()
	return nil
}
