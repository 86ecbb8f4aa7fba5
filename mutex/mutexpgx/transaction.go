package mutexpgx

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/mutex"
)

// database is a pool or a connection. The exported functions spell it out, so that their documentation shows the method.
type database interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// transaction implements link.Tx. pgx itself closes a connection if a commit or rollback leaves its transaction open.
type transaction struct {
	dialect dialect.Rules
	db      database
	fn      func(context.Context, pgx.Tx) error

	conn    *pgxpool.Conn // nil unless db is a *pgxpool.Pool
	tx      pgx.Tx
	over    bool // Commit was called, so End must not roll back, which a mock would reject
	evicted bool // End must close the connection if it belongs to a pool
}

// levels maps isolation levels as pgx's own driver for database/sql does.
var levels = map[sql.IsolationLevel]pgx.TxIsoLevel{
	sql.LevelDefault:         "",
	sql.LevelReadUncommitted: pgx.ReadUncommitted,
	sql.LevelReadCommitted:   pgx.ReadCommitted,
	sql.LevelRepeatableRead:  pgx.RepeatableRead,
	sql.LevelSnapshot:        pgx.RepeatableRead,
	sql.LevelSerializable:    pgx.Serializable,
}

// Begin begins the transaction, and returns the pgx.Tx. If a pool hands out a dead connection, Begin tries another one.
// A retry cannot run the user's function twice, because that function has not been called yet.
func (t *transaction) Begin(work context.Context, level sql.IsolationLevel) (_ any, err error) {
	if isNil(t.db) || t.fn == nil {
		return nil, fmt.Errorf("%w: the database or the function is nil", mutex.ErrInvalid)
	}
	isoLevel, ok := levels[level]
	if !ok {
		return nil, fmt.Errorf("%w isolation level: PostgreSQL does not support %v", mutex.ErrInvalid, level)
	}

	// A *pgx.Conn would close itself if it were asked to begin with a canceled context.
	if err := work.Err(); err != nil {
		return nil, err
	}

	options := pgx.TxOptions{IsoLevel: isoLevel}
	if pool, ok := t.db.(*pgxpool.Pool); ok {
		err = t.beginOnPool(work, pool, options)
	} else {
		t.tx, err = t.db.BeginTx(work, options)
	}
	return t.tx, err
}

// beginOnPool allows a retry for each connection of the pool, as long as the budget lasts. After a failover they are all
// dead, and the pool notices that by itself only for those that have been idle for a second.
//
// It acquires the connection in a step of its own, because a failed login has no error type that covers every pool and its
// hooks. A login is never retried, because that would only add to the load of a server that is down or full.
func (t *transaction) beginOnPool(work context.Context, pool *pgxpool.Pool, options pgx.TxOptions) (err error) {
	var budget dialect.BeginBudget
	for retries := pool.Stat().TotalConns(); ; retries-- {
		t.conn, err = pool.Acquire(work)
		if err != nil {
			return err
		}

		sent := time.Now()
		t.tx, err = t.conn.BeginTx(work, options)
		if err == nil {
			return nil
		}
		t.conn.Release()

		retry := retries > 0 && work.Err() == nil && t.dialect.Disconnected(err)
		if !retry || !budget.AllowsRetry(sent) {
			return err
		}
	}
}

func (t *transaction) Run(work context.Context) error { return t.fn(work, t.tx) }

func (t *transaction) Commit(ctx context.Context) error {
	t.over = true
	return t.tx.Commit(ctx)
}

func (t *transaction) Evict() { t.evicted = true }

func (t *transaction) End(ctx context.Context) {
	if !t.over {
		t.rollBack(ctx)
	}
	if t.conn != nil {
		t.conn.Release()
	}
}

// rollBack ends the transaction. It closes an evicted connection instead of waiting for its server, which may be silent.
// A connection that is not from a pool stays open, because it belongs to the caller.
func (t *transaction) rollBack(ctx context.Context) {
	_, fromWrappedPool := t.tx.(*pgxpool.Tx)
	switch {
	case t.evicted && t.conn != nil:
		_ = t.conn.Conn().Close(ctx)
	case t.evicted && fromWrappedPool:
		// If the function has ended the transaction, the connection may already have its next borrower. So leave it to pgx,
		// which closes the connection after a failed rollback, but only if the transaction was still open.
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		ctx = canceled
	}
	_ = t.tx.Rollback(ctx)
}
