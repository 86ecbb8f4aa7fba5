package outcomes

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// The ledger is a table beside the leases. Each transaction adds one entry, so the table shows which have committed.
const (
	createLedger = "CREATE TABLE ledger (entry BIGINT PRIMARY KEY)"
	insertEntry  = "INSERT INTO ledger VALUES (%d)"
	readLedger   = "SELECT entry FROM ledger"
)

// transaction is the one transaction of a call.
type transaction struct {
	entry  int64
	fault  fault     // of its commit
	commit time.Time // when Commit was called; zero if it never was
	own    bool      // the work has begun it, and calls Fence; otherwise DoTx does
	err    error     // the result of DoTx
	booked bool      // its entry is in the ledger after the run
}

// doubted is a commit that is applied, although the server responds with an error. A primary that loses its group does that.
const doubted fault = "doubted"

var entries atomic.Int64

type transactionKey struct{}

// newTransaction returns a context that takes the transaction to the driver.
func (c *call) newTransaction(ctx context.Context) context.Context {
	c.tx = &transaction{entry: entries.Add(1)}
	if c.dice.chance(3*c.run.faults) || c.ownParent && c.dice.chance(0.5) { // the parent matters only if the commit fails
		c.tx.fault = oneOf(c.dice, refused, requestLost, responseLost, doubted, slowRequest, slowResponse)
	}
	return context.WithValue(ctx, transactionKey{}, c.tx)
}

func (t *transaction) book(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, fmt.Sprintf(insertEntry, t.entry))
	return err
}

// faultyConnector makes connections whose commits have the fault of their transaction.
type faultyConnector struct{ site }

func (f faultyConnector) Driver() driver.Driver { return f.connector.Driver() }

func (f faultyConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := f.connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return faultyConn{c.(conn), f.site}, nil
}

type conn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
}

type faultyConn struct {
	conn
	site site
}

func (c faultyConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx, err := c.conn.BeginTx(ctx, opts)
	if err != nil {
		return nil, err
	}
	return faultyTx{tx, c, ctx.Value(transactionKey{}).(*transaction)}, nil
}

type faultyTx struct {
	driver.Tx
	conn        faultyConn
	transaction *transaction
}

func (t faultyTx) Commit() error {
	t.transaction.commit = time.Now()
	switch t.transaction.fault {
	case refused:
		_ = t.Rollback()
		return t.conn.site.refusal
	case doubted:
		_ = t.Tx.Commit()
		return t.conn.site.doubt
	case responseLost:
		_ = t.Tx.Commit()
		fallthrough
	case requestLost:
		_ = t.conn.Close()
		return io.ErrUnexpectedEOF
	case slowRequest:
		time.Sleep(ttl)
	case slowResponse:
		defer time.Sleep(ttl)
	}
	return t.Tx.Commit()
}
