package guard

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/call"
	"github.com/aaravsoft/leasehold/store"
)

// Fence lets a transaction commit only if no other holder has had the lock since this guard got it. A process that was
// frozen between its work and its commit cannot commit over the work of the next holder. The leases must be in the
// database that tx changes.
//
//	err := guard.Fence(ctx, tx) // the last statement
//	if err != nil {
//		return errors.Join(err, tx.Rollback())
//	}
//	err = tx.Commit() // then Unlock
//
// Begin tx after Lock, in READ COMMITTED. Call Fence last, and commit at once: other holders wait for the name until tx
// ends, and the renewals of this lock may have to wait too. With several guards, call it in the order of their names.
// tx is a [*sql.Tx], or a transaction of the store's driver (pgx.Tx). [Guard.DoTx] does all of this.
//
// The row of the lease decides, not the guard's context: Fence also succeeds after a loss if no other holder has had
// the lock.
//
// The error has the class [store.ErrLost] if another holder may have had the lock; [store.ErrInvalid] if tx has ended,
// or is on another database, or the guard is unlocked; [store.ErrMisconfigured] if the store does not support it. All
// stores of this module do.
func (g *Guard) Fence(ctx context.Context, tx any) error {
	if err := g.fence(ctx, tx); err != nil {
		return fmt.Errorf("guard: fence %q: %w", g.Name(), err)
	}
	return nil
}

func (g *Guard) fence(ctx context.Context, tx any) error {
	if g.control.grant.Fence == nil {
		return errNoFencer
	}
	if g.control.State().Unlocked {
		return fmt.Errorf("%w guard: %w", store.ErrInvalid, ErrUnlocked)
	}
	err := g.control.grant.Fence(ctx, tx)
	if loss := g.Err(); errors.Is(err, store.ErrLost) && errors.Is(loss, store.ErrLost) {
		return loss // the loss says why, and since when
	}
	return err
}

var errNoFencer = &store.MisconfiguredError{Remedy: "this lock cannot be tied to a transaction (its store is not a store.Fencer, " +
	"or its Grant has no Fence): keep the leases in the database that the transaction changes"}

// DoTx runs fn under the lock, in a transaction on db that commits only if the lock is still held: see [Guard.Fence].
// Then it unlocks the guard.
//
// The leases must be in the same database. fn must change it only through tx, close its rows, return the first error of
// tx, and neither commit nor roll back. The transaction is rolled back if fn returns an error or panics, and when the
// context of fn ends.
//
// DoTx returns nil if the transaction was committed, even if the lock was lost afterwards. If the error is
// [store.ErrUnclear], an answer of the database was lost, and the work may be done. After any other error nothing has
// changed. DoTx never runs fn twice.
//
// The isolation level is READ COMMITTED.
func (g *Guard) DoTx(db *sql.DB, fn func(ctx context.Context, tx *sql.Tx) error) error {
	defer g.unlockAfterPanic()
	over, err := g.transact(db, fn)
	if !over {
		g.Fail(err)
		unlock := g.Unlock()
		if !errors.Is(unlock, store.ErrLost) {
			unlock = nil // the row expires; an unclear release must not look like an unclear commit
		}
		return outcome(err, unlock)
	}
	g.Fail(err)    // a commit without an answer is no success
	_ = g.Unlock() // if it fails, the row expires
	if err != nil {
		return fmt.Errorf("guard: do %q: %w", g.Name(), err)
	}
	return nil
}

// maxCommit is how long a commit may continue after the guard's context has ended. A primary waits up to 10 s for a
// synchronous secondary that does not answer, and delays the renewals of the lock during this time.
const maxCommit = call.Silence

// maxRollback is how long DoTx waits for a rollback. It can take minutes, or never end if fn has left rows open.
const maxRollback = 3 * time.Second

// transact runs the transaction of a DoTx. over says that it was committed, or may have been. When transact returns,
// the transaction no longer prevents the release of the lock, unless its rollback takes longer than maxRollback.
func (g *Guard) transact(db *sql.DB, fn func(context.Context, *sql.Tx) error) (over bool, err error) {
	switch {
	case db == nil || fn == nil:
		return false, fmt.Errorf("guard: do %q: %w: the database or the function is nil", g.Name(), store.ErrInvalid)
	case g.control.grant.Fence == nil:
		return false, fmt.Errorf("guard: do %q: %w", g.Name(), errNoFencer)
	}
	work := g.Context()
	t, err := begin(work, db)
	if err != nil {
		return false, fmt.Errorf("guard: do %q: begin: %w", g.Name(), err)
	}
	defer t.end()
	if err := fn(work, t.tx); err != nil {
		return false, err
	}
	if work.Err() != nil {
		return false, g.Err() // says why it has ended
	}
	if err := g.Fence(work, t.tx); err != nil {
		return false, err
	}
	if !t.detach() {
		return false, g.Err()
	}
	return t.commit()
}

// transaction is a transaction with its connection.
type transaction struct {
	work   context.Context // of the guard
	conn   *sql.Conn
	tx     *sql.Tx
	ctx    context.Context // of the transaction: it is rolled back when this ends
	cancel context.CancelFunc
	detach func() bool // lets the transaction continue when work ends, for its commit
}

func begin(work context.Context, db *sql.DB) (*transaction, error) {
	conn, err := db.Conn(work)
	if err != nil {
		return nil, err
	}
	t := &transaction{work: work, conn: conn}
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(work))
	t.detach = context.AfterFunc(work, t.cancel)
	if t.tx, err = conn.BeginTx(t.ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted}); err != nil {
		t.end()
		return nil, err
	}
	return t, nil
}

// commit reports whether the transaction was committed, or may have been.
func (t *transaction) commit() (over bool, err error) {
	limited := context.AfterFunc(t.work, func() { time.AfterFunc(maxCommit, t.cancel) })
	defer limited()
	if err = t.tx.Commit(); err == nil {
		return true, nil
	}
	check, done := context.WithTimeout(t.ctx, time.Second)
	defer done()
	answered := t.conn.PingContext(check) == nil // if the connection still works, err is the server's own answer
	t.discard()                                  // the server may still have the transaction open
	if answered {
		return false, fmt.Errorf("commit: %w", err)
	}
	return true, &store.UnavailableError{Op: "commit", Unclear: true, Err: err}
}

// end rolls back a transaction that was not committed, and returns the connection to its pool.
func (t *transaction) end() {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer t.cancel() // not before the rollback
		if t.tx != nil {
			_ = t.tx.Rollback() // has no effect after a commit
		}
		if t.work.Err() != nil || t.ctx.Err() != nil {
			t.discard() // if the context has ended, a driver may return from a rollback without the server's answer
		}
		_ = t.conn.Close()
	}()
	select {
	case <-ended:
	case <-time.After(maxRollback):
		t.cancel() // the server goes on when the connection ends
	}
}

// discard closes the connection, which ends its transaction.
func (t *transaction) discard() { _ = t.conn.Raw(func(any) error { return driver.ErrBadConn }) }
