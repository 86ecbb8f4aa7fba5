package mssql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/server"
)

// fenceSQL returns the number of matching rows, or one of these codes.
const (
	fenceEnded    = -1 // no transaction is open
	fenceSnapshot = -2 // the transaction uses SNAPSHOT isolation
)

// transaction has the methods of *sql.Tx that Fence needs. The transactions of sqlx, gorm and others have them too.
type transaction interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Fence implements [store.Fencer]. tx must be a *sql.Tx on the store's database, or a wrapper that has its ExecContext
// and QueryContext methods.
//
// Fence locks the lease's row until the transaction ends. That blocks a takeover of the name, but it also blocks the
// lease's own renewals, so call Fence last and commit promptly. To fence several names, call Fence in the order of the
// names, or two transactions can deadlock.
func (s *Store) Fence(ctx context.Context, tx any, grant store.Lease) error {
	c := store.Claim{Name: grant.Name, Owner: grant.Owner}
	if err := c.ValidateKey(); err != nil {
		return err
	}
	t, ok := tx.(transaction)
	switch tx := tx.(type) {
	case *sql.DB, *sql.Conn:
		ok = false
	case *sql.Tx:
		ok = tx != nil
	}
	if !ok {
		return server.NoTransaction(tx, "a *sql.Tx")
	}
	found, err := s.check(ctx, t, grant)
	var reported mssqldb.Error
	switch {
	case errors.Is(err, store.ErrUnavailable):
		return err
	case errors.As(err, &reported) && all(err).has(numbers{208}):
		return s.server.Elsewhere()
	case errors.Is(err, sql.ErrTxDone):
		return server.ErrEnded
	// An error without a number comes from the driver, which has noticed that the server has no open transaction.
	case found == fenceEnded, errors.As(err, &reported) && reported.Number == 0:
		return fmt.Errorf("%w transaction: an ignored error, or a COMMIT or ROLLBACK in it, has ended it, and the server has committed "+
			"each later statement by itself; return the first error of tx", store.ErrInvalid)
	case err != nil && ctx.Err() == nil && !transport(err) && all(err) == nil && !oldDriverName(err):
		return server.Foreign("SQL Server", err)
	case err != nil:
		return meaningOf(err).Classify(ctx, servererr.Failure{Op: "fence", Table: s.table.String(), MayBeOutage: true, Err: err})
	case found == fenceSnapshot:
		return errSnapshot
	case found > 0:
		return nil
	}
	return server.Verdict(ctx, s, grant, s.server.Elsewhere())
}

// check runs fenceSQL in the transaction.
//
// If the transaction still has the open rows of an earlier query, the driver blocks forever and ignores its context.
// The goroutine and the connection are then lost. That is why check runs on its own goroutine, and why it sends a
// harmless statement first: a transaction that hangs must not have locked the lease's row.
func (s *Store) check(ctx context.Context, tx transaction, grant store.Lease) (int, error) {
	type response struct {
		found int
		err   error
	}
	responses := make(chan response, 1)
	go func() {
		var a response
		if _, a.err = tx.ExecContext(ctx, `SELECT 1`); a.err == nil {
			a.err = selectOne(ctx, tx, &a.found, s.sql.fence.within(longestWait), nvarchar(grant.Name), nvarchar(grant.Owner), grant.Acquired)
		}
		responses <- a
	}()
	select {
	case a := <-responses:
		return a.found, a.err
	case <-time.After(limits.MaxCall):
		return 0, &store.UnavailableError{Op: "fence", Err: fmt.Errorf("no response for %v: if the transaction has a query whose rows are still open, close them", limits.MaxCall)}
	}
}

// txDialect tells DoTx how the transactions of this database behave.
type txDialect = dialect.Private

// refusedCommit reports whether the error of a commit proves that the transaction was rolled back.
func refusedCommit(err error) bool { return all(err).has(dialect.SQLServerRefusals) && !transport(err) }

// errSnapshot refuses SNAPSHOT isolation. The fence updates the lease row, and under SNAPSHOT that fails with an update
// conflict whenever the lease was renewed during the transaction.
//
// If the level were allowed, such a fence would pass in tests and fail under load.
var errSnapshot = fmt.Errorf("%w transaction: under SNAPSHOT isolation the fence fails after each renewal of the lease: "+
	"use READ COMMITTED (Babelfish runs REPEATABLE READ as SNAPSHOT)", store.ErrInvalid)

// checkIsolation lets DoTx refuse a level before it runs the work.
func checkIsolation(level sql.IsolationLevel) error {
	if level == sql.LevelSnapshot {
		return errSnapshot
	}
	return nil
}
