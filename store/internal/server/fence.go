package server

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
)

// ErrEnded is the error of Fence for a transaction that was committed or rolled back.
var ErrEnded = fmt.Errorf("%w transaction: it has ended already: %w", store.ErrInvalid, sql.ErrTxDone)

// NoTransaction returns the error for a value that is not a transaction. expected names the accepted types.
func NoTransaction(tx any, expected string) error {
	return fmt.Errorf("%w transaction: %s is expected, this is %T (with gorm, pass tx.Statement.ConnPool)",
		store.ErrInvalid, expected, tx)
}

// Foreign returns the error for a fence that has failed with an error that the store does not know. Drivers have no error
// type for open rows, so the message names each possible cause.
func Foreign(product string, err error) error {
	return fmt.Errorf("%w transaction: %w: close any rows that are still open in it (with bun, also pass tx.Tx); "+
		"otherwise it is not one of %s, where the leases are, or its driver is unknown", store.ErrInvalid, err, product)
}

// SuspectOpenRows adds advice to the error of a connection that the driver has given up. Drivers also do that if a statement
// is sent while the rows of an earlier query are open.
func SuspectOpenRows(err error) error {
	return fmt.Errorf("%w (if the transaction has rows that are still open, close them)", err)
}

// Elsewhere returns the error for a transaction that does not see the table of leases.
func (s *Server) Elsewhere() error {
	return fmt.Errorf("%w transaction: it is on another database than the leases in %s: "+
		"keep them in the database that the transaction changes",
		store.ErrInvalid, s.primary.Table)
}

// CheckWritable turns the result of a query that asks whether a server is writable into nil, [dialect.ErrReadOnly] or err.
func CheckWritable(isWritable bool, err error) error {
	if err == nil && !isWritable {
		return dialect.ErrReadOnly
	}
	return err
}

// MaxVerdict limits the read that explains a failed fence. A limit is needed if the application shares its pool with the
// store, because transactions like the failed one may be using all connections.
const MaxVerdict = time.Second

// Verdict returns the error of a Fence whose transaction has not found the row of its grant. Usually the lock is lost.
// But if the store's own connections still see the row, the fault lies with the transaction, and Verdict returns
// ifHeld.
func Verdict(ctx context.Context, st store.Inspector, grant store.Lease, ifHeld error) error {
	ctx, cancel := context.WithTimeout(ctx, MaxVerdict)
	defer cancel()

	row, err := st.Get(ctx, grant.Name)
	sameGrant := row.Owner == grant.Owner && row.Acquired.Equal(grant.Acquired)
	if err == nil && sameGrant {
		return ifHeld
	}
	return Lost(grant)
}

// Lost returns the error of a Fence whose grant no longer has its row.
func Lost(grant store.Lease) error {
	return fmt.Errorf("%w: %q does not belong to %s any more", store.ErrLost, grant.Name, grant.Owner)
}

// These are the methods of *sql.Tx that the transactions of sqlx, GORM and similar libraries also have.
type (
	querier interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	}
	rowQuerier interface {
		QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	}
)

// Finder runs a statement whose result has at most one column, and returns the Boolean in its first row. The error is
// [sql.ErrNoRows] if there is no row.
type Finder func(ctx context.Context, statement string, args ...any) (bool, error)

// Within returns a Finder that runs statements in tx, or nil if tx is neither a *sql.Tx nor a wrapper of one.
func Within(tx any) Finder {
	if tx == (*sql.Tx)(nil) {
		return nil
	}

	switch tx := tx.(type) {
	case *sql.DB, *sql.Conn:
	case querier: // comes first, because a wrapper cannot put its own error into a *sql.Row
		return func(ctx context.Context, statement string, args ...any) (value bool, _ error) {
			rows, err := tx.QueryContext(ctx, statement, args...)
			if err != nil {
				return false, err
			}
			defer rows.Close()

			if !rows.Next() {
				return false, cmp.Or(rows.Err(), sql.ErrNoRows)
			}
			if err := rows.Scan(&value); err != nil {
				return false, err
			}
			return value, rows.Close()
		}
	case rowQuerier:
		return func(ctx context.Context, statement string, args ...any) (value bool, err error) {
			err = tx.QueryRowContext(ctx, statement, args...).Scan(&value)
			return value, err
		}
	}

	return nil
}
