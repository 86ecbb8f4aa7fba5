// Package emptydb is a database that supports transactions and nothing else. It lets tests of fences run without a
// driver or a server.
package emptydb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync/atomic"
	"testing"
)

// DB is an empty database that counts its commits.
type DB struct {
	*sql.DB
	Commits atomic.Int64

	// OnBegin, if it is set, decides whether each transaction begins.
	OnBegin func() error

	// OnCommit, if it is set, decides the result of each commit.
	OnCommit func() error

	// OnExec, if it is set, decides the result of each statement.
	OnExec func(ctx context.Context, statement string) error

	// Dead makes the driver report that its connections are no longer valid.
	Dead atomic.Bool
}

// Open returns a database that is closed when the test ends.
func Open(t testing.TB) *DB {
	db := &DB{}
	db.DB = sql.OpenDB(conn{db})
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// Begin returns a transaction on a new database.
func Begin(t testing.TB) *sql.Tx {
	tx, err := Open(t).BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

// conn serves as the connector, the connection and the transaction all at once.
type conn struct{ db *DB }

func (c conn) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c conn) Driver() driver.Driver                        { return nil }
func (c conn) Prepare(string) (driver.Stmt, error)          { return nil, errors.ErrUnsupported }
func (c conn) Close() error                                 { return nil }
func (c conn) Begin() (driver.Tx, error)                    { return c, nil }
func (c conn) Rollback() error                              { return nil }

func (c conn) IsValid() bool { return !c.db.Dead.Load() }

func (c conn) ExecContext(ctx context.Context, statement string, _ []driver.NamedValue) (driver.Result, error) {
	if c.db.OnExec == nil {
		return nil, errors.ErrUnsupported
	}
	return driver.ResultNoRows, c.db.OnExec(ctx, statement)
}

func (c conn) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	if c.db.OnBegin != nil {
		return c, c.db.OnBegin()
	}
	return c, nil
}

func (c conn) Commit() error {
	c.db.Commits.Add(1)
	if c.db.OnCommit != nil {
		return c.db.OnCommit()
	}
	return nil
}
