package mutex

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/link"
	"github.com/aaravsoft/leasehold/store"
)

// Do acquires the lock, calls fn, and releases the lock, even if fn panics or calls runtime.Goexit. fn must stop when
// its context ends.
//
// Do returns nil if fn returned nil and the lock was held until then, even if the release is not confirmed, because the
// work is done and the row will expire. If the lock was lost, the error is a [*LostError], joined with fn's error
// unless that is only its own context's Canceled. Otherwise it is fn's error, joined with the error of a failed
// release. If the lock could not be acquired, Do returns the error of Lock.
func (c *Client) Do(ctx context.Context, name string, fn func(context.Context) error, opts ...Option) error {
	if fn == nil {
		return fmt.Errorf("mutex: do %q: %w: the function is nil", name, store.ErrInvalid)
	}
	g, err := c.Lock(ctx, name, opts...)
	if err != nil {
		return err
	}
	return g.Do(fn)
}

var errNoFencer = &store.MisconfiguredError{Remedy: "this store cannot tie a lock to a transaction (it is not a store.Fencer): " +
	"keep the leases in the database that the transaction changes"}

// DoTx acquires the lock, and runs fn in a transaction on db that commits only if the lock is still held. The leases
// must be in the same database. [guard.Guard.DoTx] has the rules for fn.
//
// DoTx returns nil if the transaction was committed. If the error is [ErrUnclear], the commit had no clear answer, and the
// work may be done. After any other error the transaction is rolled back.
func (c *Client) DoTx(ctx context.Context, db *sql.DB, name string, fn func(ctx context.Context, tx *sql.Tx) error, opts ...Option) error {
	var err error
	switch {
	case fn == nil:
		err = fmt.Errorf("%w function: it is nil", ErrInvalid)
	case db == nil:
		err = fmt.Errorf("%w database: it is nil", ErrInvalid)
	case c.fencer == nil:
		err = errNoFencer
	}
	if err != nil {
		return fmt.Errorf("mutex: do %q: %w", name, err)
	}
	if ctx != nil { // before the Lock, which on SQLite waits for the outer transaction
		for outer := range guard.Carried(ctx) {
			link.Of(outer).WarnIfInTransaction()
		}
	}
	g, err := c.Lock(ctx, name, opts...)
	if err != nil {
		return err
	}
	return g.DoTx(db, fn)
}

func (c *Client) logNestedTx() {
	c.events.warn("a DoTx runs inside another one, and commits by itself: the outer rollback does not undo it, " +
		"and it hangs if it needs a row that the outer one has changed; pass the outer transaction on instead")
}
