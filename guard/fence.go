package guard

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/store"
)

// Fence lets a transaction commit only if no other holder has had the lock since this guard acquired it. For example, a
// process that was frozen between its work and its commit cannot overwrite the work of the next holder. The lock table
// must be in the database that tx changes. [Guard.DoTx] calls Fence for you; call it yourself only if you manage the
// transaction:
//
//	err := guard.Fence(ctx, tx) // the last statement of the transaction
//	if err != nil {
//		return errors.Join(err, tx.Rollback())
//	}
//	err = tx.Commit() // unlock only after this
//
// tx is a [*sql.Tx], or a transaction of the store's own driver, such as a pgx.Tx. With GORM, pass
// tx.Statement.ConnPool, and with bun, pass tx.Tx. It may have any isolation level except SQL Server's SNAPSHOT.
//
// Begin tx after acquiring the lock. On MySQL and MariaDB, Fence does not notice a snapshot from before that, which hides
// the changes of the previous holder. The fence runs as the transaction's current role, so a role from SET LOCAL ROLE needs
// permissions on the lock table.
//
// Call Fence last, and commit immediately. Fence locks the lease's row, so other processes wait for the name until tx
// ends, and the renewals and the Unlock of this lock may have to wait too. If you have several guards, call Fence in
// the order of their names, to avoid deadlocks. For a LockAll or a writer, a single call covers all rows that have not
// been unlocked, and takes the round trips of one fence for each row.
//
// On SQL Server and MySQL, a fence lets a blocked renewal go first, so parallel transactions do not cost the lock. That
// holds if each commits within about 2 s of its fence, and within a tenth of the TTL.
//
// The lease's row decides the result, not the guard's context. So Fence can still succeed after the lock was reported
// as lost, provided that no other holder has had it. Likewise, the Fence of a guard from [Guard.Join] succeeds after that
// guard's own Unlock, as long as the outer lock is held.
//
// The error matches
//   - [store.ErrLost] if another holder may have had the lock;
//   - [store.ErrInvalid] if the guard was unlocked, or if tx has ended, is nested in another transaction on SQL Server,
//     is on another database or uses another copy of SQLite;
//   - [store.ErrMisconfigured] if the store does not support fences. All stores of this module do.
func (g *Guard) Fence(ctx context.Context, tx any) error {
	if err := g.fence(ctx, tx); err != nil {
		return progress.MarkWrapper(fmt.Errorf("guard: fence %q: %w", g.Name(), err), progress.Started)
	}
	return nil
}

// fence implements [Guard.Fence], which adds the lock's name to the error.
func (g *Guard) fence(ctx context.Context, tx any) error {
	if g.control.grant.Fence == nil {
		return errNoFencer
	}

	// List the grants before checking Unlocked, so that a concurrent Unlock cannot make the fence skip a row. The list
	// leaves out a write lock's reader slots once they are unlocked. But the writer unlocks its name before its slots,
	// so in that case the check returns an error.
	id := identify(tx)
	grants := g.grantsToFence(id)
	if g.control.State().Unlocked {
		return fmt.Errorf("%w guard: %w %s", store.ErrInvalid, ErrUnlocked, link.UnlockedAdvice)
	}

	leave := queueToFence(ctx, grants, id)
	defer leave()

	for _, c := range grants {
		if err := c.grant.Fence(ctx, tx); err != nil {
			loss := g.Err()
			if errors.Is(err, store.ErrLost) && errors.Is(loss, store.ErrLost) {
				return loss // the loss also says why the lock was lost, and when
			}
			return err
		}
		c.fenceQueue().advance(id)
		grants[0].fenceQueue().advance(id) // the other fences wait there, however many rows this one has
	}

	if len(grants) > 1 {
		g.composite.noteFenced(id, g.control) // the lock's other guards need not fence all rows again in tx
	}
	return nil
}

var errNoFencer = &store.MisconfiguredError{
	Remedy: "this lock cannot be tied to a transaction (its store is not a store.Fencer, " +
		"or its Grant has no Fence): keep the leases in the database that the transaction changes",
}
