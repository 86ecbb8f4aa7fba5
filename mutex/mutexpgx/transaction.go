package mutexpgx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/mutex"
)

// database is a pool or a connection. The exported functions spell it out, so that their documentation shows the method.
type database interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// transaction implements link.Tx. It needs no code to discard connections, because pgx itself closes a connection if
// a commit or rollback leaves its transaction open.
type transaction struct {
	dialect dialect.Rules
	db      database
	fn      func(context.Context, pgx.Tx) error

	tx   pgx.Tx
	over bool // Commit was called, so End must not roll back, which a mock would reject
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

	for retries := t.maxRetries(); ; retries-- {
		t.tx, err = t.db.BeginTx(work, pgx.TxOptions{IsoLevel: isoLevel})
		retry := err != nil && retries > 0 && work.Err() == nil && t.isDead(err)
		if !retry {
			return t.tx, err
		}
	}
}

// maxRetries allows a retry for each connection of a pool. After a failover they are all dead, and the pool notices that
// by itself only for those that have been idle for a second.
func (t *transaction) maxRetries() int32 {
	pool, ok := t.db.(*pgxpool.Pool)
	if !ok {
		return 0
	}
	return pool.Stat().TotalConns()
}

// isDead reports whether err comes from an open connection that has broken. A failure to connect is not retried, because
// that would only add to the load of a server that is down or full.
func (t *transaction) isDead(err error) bool {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	return !connecting && t.dialect.Disconnected(err)
}

func (t *transaction) Run(work context.Context) error { return t.fn(work, t.tx) }

func (t *transaction) Commit(ctx context.Context) error {
	t.over = true
	return t.tx.Commit(ctx)
}

func (t *transaction) End(ctx context.Context) {
	if !t.over {
		_ = t.tx.Rollback(ctx)
	}
}
