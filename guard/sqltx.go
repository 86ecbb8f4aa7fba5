package guard

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
)

// sqlTx implements [link.Tx] for database/sql.
//
// database/sql rolls a transaction back when the context of BeginTx is canceled, even in the middle of its commit.
// Interrupting a commit would leave its outcome unknown. So the transaction has a context of its own, which follows the
// guard's context only until the commit begins.
type sqlTx struct {
	dialect dialect.Rules
	db      *sql.DB
	fn      func(context.Context, *sql.Tx) error

	work     context.Context // the guard's context
	conn     *sql.Conn
	tx       *sql.Tx
	ctx      context.Context // the transaction's context; canceling it rolls the transaction back
	cancel   context.CancelFunc
	unfollow func() bool // stops ctx from following work, and reports whether ctx was still live

	restore string // see [dialect.Rules.Restore]
}

func (t *sqlTx) Begin(work context.Context, level sql.IsolationLevel) (_ any, err error) {
	if t.db == nil || t.fn == nil {
		return nil, fmt.Errorf("%w: the database or the function is nil", store.ErrInvalid)
	}
	if t.conn, err = t.db.Conn(work); err != nil {
		return nil, err
	}
	if t.dialect.Restore != nil {
		if t.restore, err = t.dialect.Restore(work, t.conn, level); err != nil {
			t.discard()
			return nil, err
		}
	}
	t.work = work
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(work))
	t.unfollow = context.AfterFunc(work, t.cancel)
	options := &sql.TxOptions{Isolation: level}
	if t.dialect.Begin == nil {
		t.tx, err = t.conn.BeginTx(t.ctx, options)
	} else if t.tx, err = t.dialect.Begin(t.ctx, t.conn, options); err != nil {
		t.discard()
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t.tx, nil
}

func (t *sqlTx) Run(work context.Context) error { return t.fn(work, t.tx) }

func (t *sqlTx) Commit(ctx context.Context) error {
	if !t.unfollow() {
		return errNotSent
	}
	defer context.AfterFunc(ctx, t.cancel)()
	err := t.tx.Commit()
	if err != nil {
		t.discard() // the server may still have the transaction open
	}
	return err
}

func (t *sqlTx) End(ctx context.Context) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = t.tx.Rollback() // has no effect after a commit
		t.close()
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		t.cancel() // the server finishes the rollback after the connection is closed
	}
}

// close returns the connection to its pool as it came, or else closes it.
func (t *sqlTx) close() {
	defer t.cancel()
	if t.work.Err() != nil || t.ctx.Err() != nil {
		t.discard() // after a cancellation, a driver may not have waited for the server to roll back
	} else if t.restore != "" {
		if _, err := t.conn.ExecContext(t.ctx, t.restore); err != nil {
			t.discard()
		}
	}
	_ = t.conn.Close()
}

// discard closes the connection instead of returning it to the pool, which makes the server end its transaction.
func (t *sqlTx) discard() {
	// When the transaction's context is canceled, database/sql may close the connection on a goroutine of its own. Raw
	// panics if that happens just after it has checked that the connection is open. The panic is harmless, because the
	// connection is then closed as intended.
	defer func() { _ = recover() }()
	_ = t.conn.Raw(func(any) error { return driver.ErrBadConn })
}
