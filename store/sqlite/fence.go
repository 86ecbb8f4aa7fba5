package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"

	lib "modernc.org/sqlite/lib"

	"github.com/aaravsoft/leasehold/internal/link"
	"github.com/aaravsoft/leasehold/store"
)

// transaction has the methods of *sql.Tx that Fence needs. The transactions of sqlx, gorm and others have them too.
type transaction interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	querier
	Rollback() error // a *sql.DB and a *sql.Conn lack it
}

// Fence implements [store.Fencer]. tx is a *sql.Tx on the store's own file, or a wrapper with its methods. Let [Open]
// create the file, and then add your tables:
//
//	db, err := sql.Open("sqlite", "app.db?_txlock=immediate&_pragma=busy_timeout(5000)")
//
// Each operation on a lease writes to the file. Without these parameters, your transaction fails if it meets one.
//
// SQLite has one writer at a time. So no lock is acquired or renewed while the transaction is open: keep it much
// shorter than the TTL, and take all locks before it begins.
func (s *Store) Fence(ctx context.Context, tx any, grant store.Lease) error {
	if err := (store.Claim{Name: grant.Name, Owner: grant.Owner}).ValidateKey(); err != nil {
		return err
	}
	t, ok := tx.(transaction)
	if !ok || tx == (*sql.Tx)(nil) {
		return fmt.Errorf("%w transaction: a *sql.Tx is expected, this is %T (with gorm, pass tx.Statement.ConnPool)", store.ErrInvalid, tx)
	}
	if err := s.checkTransaction(ctx, t); err != nil {
		return err
	}
	// A write locks the file until the transaction ends. It fails if the transaction has read an older state of the file.
	result, err := t.ExecContext(ctx, `UPDATE main.leases SET renewed = renewed WHERE name = ? AND owner = ? AND acquired = ?`,
		grant.Name, grant.Owner, grant.Acquired.UnixNano())
	if err != nil {
		return s.fenceFault(ctx, err)
	}
	if n, err := result.RowsAffected(); err != nil || n > 0 {
		return s.fenceFault(ctx, err)
	}
	return fmt.Errorf("%w: %q does not belong to %s any more", store.ErrLost, grant.Name, grant.Owner)
}

// checkTransaction returns an error unless tx is open, and on the store's file.
func (s *Store) checkTransaction(ctx context.Context, tx transaction) error {
	paths, err := texts(ctx, tx, `SELECT file FROM pragma_database_list WHERE name = 'main'`)
	if ctx.Err() != nil || busy(err) || errors.Is(err, sql.ErrTxDone) {
		return s.fenceFault(ctx, err)
	}
	if file, err := os.Stat(cmp.Or(paths...)); err != nil || !os.SameFile(file, s.file) { // another kind of database has given no path
		return fmt.Errorf("%w transaction: it is on another database than the leases in %s: keep them in the database that the transaction changes",
			store.ErrInvalid, s.path)
	}
	if _, err := tx.ExecContext(ctx, `BEGIN`); err == nil { // it fails inside a transaction
		return fmt.Errorf("%w transaction: an ignored error, or a COMMIT or ROLLBACK in it, has ended it, and each later statement was "+
			"committed by itself; return the first error of tx", store.ErrInvalid)
	}
	return nil
}

func (s *Store) fenceFault(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return gaveUp(ctx, "fence", nil)
	case errors.Is(err, sql.ErrTxDone):
		return fmt.Errorf("%w transaction: it has ended already", store.ErrInvalid)
	case busy(err):
		return &store.UnavailableError{Op: "fence", Busy: true, Err: fmt.Errorf("%w: open the database with _txlock=immediate and a busy_timeout", err)}
	}
	return s.fault("fence", err)
}

// txDialect tells DoTx about the transactions of this database.
type txDialect = link.Private[link.Dialect]

// refusedCommit reports whether a commit has written nothing. After any other error it may be complete in the log.
func refusedCommit(err error) bool { return busy(err) || code(err) == lib.SQLITE_CONSTRAINT }
