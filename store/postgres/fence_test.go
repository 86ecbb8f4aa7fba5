package postgres_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// fenceSetup runs the test in parallel. It returns a store whose clock is stopped, and two kinds of connections to its
// database.
func fenceSetup(t *testing.T) (home, *postgres.Store, *sql.DB, *pgx.Conn) {
	t.Helper()
	t.Parallel()
	h := stopped(t, pgtest.Shared(t))
	s := ready(t, h.dsn, h.cfg)
	db, err := sql.Open("pgx", h.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	conn, err := pgx.Connect(t.Context(), h.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return h, s, db, conn
}

func TestFence(t *testing.T) {
	h, s, db, conn := fenceSetup(t)
	for name, begin := range map[string]func(t *testing.T) (tx any, commit func() error){
		"sql.Tx": func(t *testing.T) (any, func() error) {
			tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
			require.NoError(t, err)
			return tx, tx.Commit
		},
		"a wrapper of sql.Tx": func(t *testing.T) (any, func() error) {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			return struct{ *sql.Tx }{tx}, tx.Commit
		},
		"pgx.Tx": func(t *testing.T) (any, func() error) {
			tx, err := conn.Begin(t.Context())
			require.NoError(t, err)
			return tx, func() error { return tx.Commit(t.Context()) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := claim(name, time.Minute)
			grant, err := s.Acquire(t.Context(), c)
			require.NoError(t, err)
			tx, commit := begin(t)
			require.NoError(t, s.Fence(t.Context(), tx, grant))

			c.TTL = 2 * time.Minute
			r, err := s.Renew(t.Context(), []store.Claim{c})
			require.NoError(t, first(r, err), "a renewal does not wait for the transaction")
			broken, err := s.Break(t.Context(), name, c.Owner)
			require.NoError(t, err, "an operator's call does not wait either")

			step(t, h, time.Hour) // the lease expires, but the transaction is still open
			next := claim(name, 10*time.Second)
			_, err = s.Acquire(t.Context(), next)
			require.ErrorIs(t, err, store.ErrUnavailable, "a takeover waits for the transaction")
			busy := &store.UnavailableError{}
			require.ErrorAs(t, err, &busy)
			require.True(t, busy.Busy)
			r, err = s.Release(t.Context(), []store.Claim{{Name: name, Owner: broken.Owner}})
			require.ErrorIs(t, first(r, err), store.ErrUnavailable, "a release waits too")
			require.NoError(t, commit())

			_, err = s.Acquire(t.Context(), next)
			require.NoError(t, err)
			tx, commit = begin(t)
			require.ErrorIs(t, s.Fence(t.Context(), tx, grant), store.ErrLost)
			require.NoError(t, commit())
			require.ErrorIs(t, s.Fence(t.Context(), tx, grant), store.ErrInvalid, "the transaction has ended")

			// The first Acquire is applied again, after another owner has come and gone.
			r, err = s.Release(t.Context(), []store.Claim{next})
			require.NoError(t, first(r, err))
			again, err := s.Acquire(t.Context(), c)
			require.NoError(t, err)
			tx, commit = begin(t)
			require.ErrorIs(t, s.Fence(t.Context(), tx, grant), store.ErrLost)
			require.NoError(t, s.Fence(t.Context(), tx, again))
			require.NoError(t, commit())
		})
	}
	require.ErrorIs(t, s.Fence(t.Context(), db, store.Lease{Name: "job", Owner: "me/1"}), store.ErrInvalid)
	require.ErrorIs(t, s.Fence(t.Context(), struct{ *sql.DB }{db}, store.Lease{Name: "job", Owner: "me/1"}), store.ErrInvalid)
}

func TestFenceAgainstOtherHolders(t *testing.T) {
	h, s, db, _ := fenceSetup(t)
	t.Run("a takeover after the snapshot of the transaction is a loss", func(t *testing.T) {
		grant, err := s.Acquire(t.Context(), claim("snapshot", time.Minute))
		require.NoError(t, err)
		tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.ExecContext(t.Context(), "SELECT 1")
		require.NoError(t, err)
		step(t, h, time.Hour)
		_, err = s.Acquire(t.Context(), claim("snapshot", time.Minute))
		require.NoError(t, err)
		require.ErrorIs(t, s.Fence(t.Context(), tx, grant), store.ErrLost)
	})

	t.Run("a name is not handed off under a fence, and no fence holds afterwards", func(t *testing.T) {
		grant, err := s.Acquire(t.Context(), claim("handed off", time.Minute))
		require.NoError(t, err)
		next := claim(grant.Name, time.Minute)
		next.Predecessor = grant.Owner
		var txs [2]*sql.Tx
		for i := range txs {
			txs[i], err = db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
			require.NoError(t, err)
			_, err = txs[i].ExecContext(t.Context(), "SELECT 1")
			require.NoError(t, err)
		}
		require.NoError(t, s.Fence(t.Context(), txs[0], grant))
		_, err = s.Acquire(t.Context(), next)
		require.ErrorIs(t, err, store.ErrHeld)
		require.NoError(t, txs[0].Commit())
		_, err = s.Acquire(t.Context(), next)
		require.NoError(t, err)
		require.ErrorIs(t, s.Fence(t.Context(), txs[1], grant), store.ErrLost)
		require.NoError(t, txs[1].Rollback())
	})
}

func TestFenceRejectsUnusableTransactions(t *testing.T) {
	h, s, db, _ := fenceSetup(t)
	t.Run("a transaction of another driver for PostgreSQL", func(t *testing.T) {
		for driver, want := range map[failing]error{
			"25P02": store.ErrInvalid, // an earlier statement has failed
			"55P03": store.ErrUnavailable,
			"42501": store.ErrMisconfigured,
			"42P02": store.ErrMisconfigured, // no such parameter
		} {
			other := sql.OpenDB(driver)
			defer other.Close()
			tx, err := other.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			err = s.Fence(t.Context(), tx, store.Lease{Name: "job", Owner: "me/1"})
			require.ErrorIs(t, err, want)
			require.NotContains(t, err.Error(), "not one of PostgreSQL")
			require.Equal(t, driver == "42P02", strings.Contains(err.Error(), "pass parameters on: with bun"), err)
		}
	})

	t.Run("a transaction that has ended or failed", func(t *testing.T) {
		grant, err := s.Acquire(t.Context(), claim("ended", time.Minute))
		require.NoError(t, err)
		for statement, reason := range map[string]string{"COMMIT": "has ended it", "ROLLBACK": "has ended it", "SELECT 1/0": "was ignored"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, _ = tx.Exec(statement)
			err = s.Fence(t.Context(), tx, grant)
			require.ErrorIs(t, err, store.ErrInvalid, statement)
			require.ErrorContains(t, err, reason, statement)
			_ = tx.Rollback()
		}

		tx, err := db.Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec("SELECT pg_terminate_backend(pg_backend_pid())")
		require.Error(t, err)
		err = s.Fence(t.Context(), tx, grant)
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.NotErrorIs(t, err, store.ErrUnclear, "nothing was committed")
	})

	t.Run("a transaction that does not see the lease", func(t *testing.T) {
		other, err := sql.Open("pgx", onDatabase(h.dsn, "template1"))
		require.NoError(t, err)
		defer other.Close()
		elsewhere, err := other.Begin()
		require.NoError(t, err)
		defer elsewhere.Rollback()
		early, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		require.NoError(t, err)
		defer early.Rollback()
		_, err = early.Exec("SELECT 1")
		require.NoError(t, err)

		c := claim("unseen", time.Minute)
		grant, err := s.Acquire(t.Context(), c)
		require.NoError(t, err)
		for _, tx := range []*sql.Tx{elsewhere, early} {
			err := s.Fence(t.Context(), tx, grant)
			require.ErrorIs(t, err, store.ErrInvalid)
			require.ErrorContains(t, err, "another database")
		}
	})

	t.Run("the transaction uses the last connection of the application's pool, and the lease is lost", func(t *testing.T) {
		pool, err := pgxpool.New(t.Context(), with(h.dsn, "pool_max_conns", "1"))
		require.NoError(t, err)
		defer pool.Close()
		shared, err := postgres.New(pool, h.cfg)
		require.NoError(t, err)
		c := claim("last", time.Minute)
		grant, err := shared.Acquire(t.Context(), c)
		require.NoError(t, err)
		_, err = s.Release(t.Context(), []store.Claim{c})
		require.NoError(t, err)
		tx, err := pool.Begin(t.Context())
		require.NoError(t, err)
		defer tx.Rollback(context.WithoutCancel(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, shared.Fence(ctx, tx, grant), store.ErrLost)
		require.NoError(t, ctx.Err(), "Fence has waited for another connection")
	})
}

// failing is a driver other than pgx. Its server fails every statement with this SQLSTATE.
type failing string

func (f failing) Connect(context.Context) (driver.Conn, error) { return f, nil }
func (f failing) Driver() driver.Driver                        { return nil }
func (f failing) Begin() (driver.Tx, error)                    { return f, nil }
func (f failing) Prepare(string) (driver.Stmt, error)          { return nil, f }
func (f failing) Commit() error                                { return nil }
func (f failing) Rollback() error                              { return nil }
func (f failing) Close() error                                 { return nil }
func (f failing) Error() string                                { return "the server has responded " + string(f) }
func (f failing) SQLState() string                             { return string(f) }
