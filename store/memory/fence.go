package memory

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/aaravsoft/leasehold/store"
)

// transaction is a *sql.Tx, or a wrapper such as those of sqlx and gorm.
type transaction interface {
	StmtContext(ctx context.Context, stmt *sql.Stmt) *sql.Stmt
}

// isOtherTransaction reports whether a SQL store would accept tx, although tx does not implement [transaction].
func isOtherTransaction(tx any) bool {
	switch tx.(type) {
	case *sql.DB, *sql.Conn:
	case interface{ Rollback(context.Context) error }, // pgx
		interface {
			QueryContext(context.Context, string, ...any) (*sql.Rows, error)
		},
		interface {
			QueryRowContext(context.Context, string, ...any) *sql.Row
		}:
		return true
	}
	return false
}

// isOver reports whether Commit or Rollback has been called. database/sql has no method for that, so isOver passes tx a
// statement that belongs to no database. database/sql rejects that statement without sending anything, and its error is
// ErrTxDone if tx has ended.
func isOver(tx transaction) bool {
	//nolint:sqlclosecheck // Close returns the refusal
	err := tx.StmtContext(context.Background(), new(sql.Stmt)).Close()
	return errors.Is(err, sql.ErrTxDone)
}

// fence keeps other owners from getting a name until its transaction is over.
type fence struct {
	name  string
	owner string
	tx    transaction
}

// Fence implements [store.Fencer]. tx may be any transaction that another store of this module accepts, on any
// database. Fence sends no statement through it, so it may also be a mock.
//
// If tx is a *sql.Tx, or a wrapper with its method StmtContext, other owners cannot get the name until Commit or
// Rollback is called. This store cannot see when other transactions end, such as a pgx.Tx, so for those it only checks
// the row.
func (s *Store) Fence(ctx context.Context, tx any, grant store.Lease) error {
	if err := (store.Claim{Name: grant.Name, Owner: grant.Owner}).ValidateKey(); err != nil {
		return err
	}
	if err := checkContext(ctx, "fence"); err != nil {
		return err
	}

	t, followed := tx.(transaction)
	isTransaction := followed || isOtherTransaction(tx)
	switch {
	case tx == (*sql.Tx)(nil) || !isTransaction:
		return fmt.Errorf("%w transaction: a *sql.Tx or a pgx.Tx is expected, this is %T "+
			"(with gorm, pass tx.Statement.ConnPool)", store.ErrInvalid, tx)
	case followed && isOver(t):
		return fmt.Errorf("%w transaction: it has ended already", store.ErrInvalid)
	}

	s.liftFences()
	s.mu.Lock()
	defer s.mu.Unlock()

	row := s.rows[grant.Name]
	if row.Owner != grant.Owner || !row.Acquired.Equal(grant.Acquired) {
		return fmt.Errorf("%w: %q does not belong to %s any more", store.ErrLost, grant.Name, grant.Owner)
	}
	if followed {
		s.fences = append(s.fences, &fence{name: row.Name, owner: row.Owner, tx: t})
	}
	return nil
}

// liftFences removes the fences whose transactions are over. It does not hold the mutex while it checks the
// transactions, because they may block.
func (s *Store) liftFences() {
	s.mu.Lock()
	fences := slices.Clone(s.fences)
	s.mu.Unlock()

	over := slices.DeleteFunc(fences, func(f *fence) bool { return !isOver(f.tx) })
	if len(over) == 0 {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.fences = slices.DeleteFunc(s.fences, func(f *fence) bool { return slices.Contains(over, f) })
}

// fenced returns an error if another owner has fenced the claim's name. A database would make the claim wait, and the
// error is the one that follows its lock timeout. The mutex must be held.
func (s *Store) fenced(c store.Claim) error {
	for _, f := range s.fences {
		if f.name == c.Name && f.owner != c.Owner {
			return &store.UnavailableError{
				Op:   "acquire",
				Busy: true,
				Err:  fmt.Errorf("a transaction that %s has fenced is still open", f.owner),
			}
		}
	}
	return nil
}
