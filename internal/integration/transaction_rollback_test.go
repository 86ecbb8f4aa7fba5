package integration

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

// The tests in this file are about how DoTx ends a transaction whose function has failed.

// orderError is an application's error whose Unwrap panics on a nil pointer.
type orderError struct{ cause error }

func (*orderError) Error() string   { return "invalid order" }
func (e *orderError) Unwrap() error { return e.cause }

var errTypedNil error = (*orderError)(nil)

// pgxDatabase is what mutexpgx accepts.
type pgxDatabase interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// pgxPools has the ways to pass a pool to mutexpgx.
var pgxPools = map[string]func(*pgxpool.Pool) pgxDatabase{
	"a pgx pool":         func(pool *pgxpool.Pool) pgxDatabase { return pool },
	"a wrapped pgx pool": func(pool *pgxpool.Pool) pgxDatabase { return struct{ *pgxpool.Pool }{pool} },
}

// singleConnection returns a pool with one connection at most. tracer may be nil.
func singleConnection(t *testing.T, dsn string, tracer pgx.QueryTracer) *pgxpool.Pool {
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.MaxConns = 1
	config.ConnConfig.Tracer = tracer
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() {
		if !t.Failed() { // Close would wait for a connection that has leaked
			pool.Close()
		}
	})
	return pool
}

func insertWithPgx(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, "INSERT INTO events (n) VALUES (1)")
	return err
}

func TestDoTxRollsBackIfTheErrorOfItsFunctionPanics(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			require.Panics(t, func() {
				_ = s.locks.DoTx(t.Context(), s.db, "order", func(ctx context.Context, tx *sql.Tx) error {
					require.NoError(t, appendEvent(ctx, tx))
					return errTypedNil
				})
			})
			require.Zero(t, s.db.Stats().InUse)
			require.Zero(t, s.events(t))
			require.NoError(t, s.locks.DoTx(t.Context(), s.db, "order", appendEvent, mutex.WithWait(0)))

			if driver == "pgx" {
				testPanickingErrorWithPgx(t, s)
			}
		})
	}
}

func testPanickingErrorWithPgx(t *testing.T, s *service) {
	for kind, wrap := range pgxPools {
		t.Run(kind, func(t *testing.T) {
			pool := singleConnection(t, s.dsn, nil)
			before := s.events(t)
			require.Panics(t, func() {
				_ = mutexpgx.DoTx(t.Context(), s.locks, wrap(pool), "order", func(ctx context.Context, tx pgx.Tx) error {
					require.NoError(t, insertWithPgx(ctx, tx))
					return errTypedNil
				})
			})
			require.Zero(t, pool.Stat().AcquiredConns())
			require.NoError(t, mutexpgx.DoTx(t.Context(), s.locks, wrap(pool), "order", insertWithPgx, mutex.WithWait(0)))
			assert.Equal(t, before+1, s.events(t))
			assert.EqualValues(t, 1, pool.Stat().NewConnsCount())
		})
	}
}

// refusedInsert fails as it would on a former primary.
func refusedInsert(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, "SET TRANSACTION READ ONLY"); err != nil {
		return err
	}
	return insertWithPgx(ctx, tx)
}

func TestDoTxClosesOnlyAConnectionThatItStillHas(t *testing.T) {
	t.Parallel()
	s := startService(t, "pgx")
	for name, end := range map[string]func(pgx.Tx, context.Context) error{"Rollback": pgx.Tx.Rollback, "Commit": pgx.Tx.Commit} {
		t.Run(name+" gives the connection back to a wrapped pool", func(t *testing.T) {
			pool := singleConnection(t, s.dsn, nil)
			var next *pgxpool.Conn
			err := mutexpgx.DoTx(t.Context(), s.locks, struct{ *pgxpool.Pool }{pool}, "order", func(ctx context.Context, tx pgx.Tx) error {
				refusal := refusedInsert(ctx, tx)
				_ = end(tx, ctx)

				var err error
				next, err = pool.Acquire(ctx)
				require.NoError(t, err)
				require.Same(t, tx.Conn(), next.Conn())
				return refusal
			})
			defer next.Release()
			require.ErrorContains(t, err, "25006")
			require.NoError(t, next.Ping(t.Context()))
		})

		t.Run(name+" does not give it back to a plain pool", func(t *testing.T) {
			var conn *pgx.Conn
			err := mutexpgx.DoTx(t.Context(), s.locks, singleConnection(t, s.dsn, nil), "order", func(ctx context.Context, tx pgx.Tx) error {
				conn = tx.Conn()
				refusal := refusedInsert(ctx, tx)
				_ = end(tx, ctx)
				return refusal
			})
			require.ErrorContains(t, err, "25006")
			require.True(t, conn.IsClosed())
		})
	}
}

// statementLog is a tracer that records each statement, and whether its context has timed out.
type statementLog struct {
	statements []string
	timedOut   bool
}

func (l *statementLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	l.statements = append(l.statements, data.SQL)
	return ctx
}

func (l *statementLog) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) {
	l.timedOut = l.timedOut || ctx.Err() == context.DeadlineExceeded
}

func TestDoTxDoesNotWaitForAFormerPrimaryThatHasGoneSilent(t *testing.T) {
	t.Parallel()
	s := startService(t, "pgx")
	for kind, wrap := range pgxPools {
		t.Run(kind, func(t *testing.T) {
			network, dsn := behindProxy(t, s.address, s.dsn)
			var log statementLog
			pool := singleConnection(t, dsn, &log)

			err := mutexpgx.DoTx(t.Context(), s.locks, wrap(pool), "order", func(ctx context.Context, tx pgx.Tx) error {
				refusal := refusedInsert(ctx, tx)
				network.Forget()
				log.statements = nil
				return refusal
			})
			require.ErrorContains(t, err, "25006")
			require.Equal(t, statementLog{statements: []string{"rollback"}}, log)
			require.NoError(t, mutexpgx.DoTx(t.Context(), s.locks, wrap(pool), "order", insertWithPgx, mutex.WithWait(0)))
		})
	}
}
