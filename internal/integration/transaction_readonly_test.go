package integration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

// demote makes the only connection of a pool refuse writes, as if it led to a former primary. A new connection can write.
// The simulator has no such state for a session, so the caller must call promote before it opens a new connection.
func (s *service) demote(t *testing.T, db *sql.DB) (promote func()) {
	require.NoError(t, db.PingContext(t.Context()))
	if s.simulator != nil {
		s.simulator.Node.SetState(engine.ReadOnly)
		return func() { s.simulator.Node.SetState(engine.Online) }
	}

	statement := map[string]string{"pgx": readOnlySession, "mysql": "SET SESSION TRANSACTION READ ONLY"}[s.driver]
	_, err := db.ExecContext(t.Context(), statement)
	require.NoError(t, err)
	return func() {}
}

const readOnlySession = "SET default_transaction_read_only = on"

func TestDoTxDiscardsAReadOnlyConnection(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "mysql", "sqlserver"} {
		t.Run(driver, func(t *testing.T) {
			s := startService(t, driver)

			refusals := map[string]func(context.Context, *sql.Tx) error{
				"the function": appendEvent,
				"the function, which joins errors": func(ctx context.Context, tx *sql.Tx) error {
					return errors.Join(errors.New("not paid"), fmt.Errorf("insert: %w", appendEvent(ctx, tx)))
				},
			}
			if driver != "mysql" { // its fence only takes a shared lock, which a read-only session allows
				refusals["the fence"] = func(context.Context, *sql.Tx) error { return nil }
			}

			for name, fn := range refusals {
				t.Run("the server refuses "+name, func(t *testing.T) {
					db := s.connect(t, s.dsn)
					g, err := s.locks.Lock(t.Context(), "job")
					require.NoError(t, err)
					defer g.Unlock()
					promote := s.demote(t, db)
					defer promote()

					calls := 0
					err = s.locks.DoTx(g.Context(), db, "job", func(ctx context.Context, tx *sql.Tx) error {
						calls++
						return fn(ctx, tx)
					}, mutex.WithJoin())
					require.Error(t, err)
					assert.Regexp(t, "(?i)read.only", err.Error())
					assert.Equal(t, 1, calls)
					assert.Zero(t, db.Stats().OpenConnections)

					promote()
					require.NoError(t, g.DoTx(db, appendEvent))
				})
			}
			assert.Equal(t, len(refusals), s.events(t))

			t.Run("any other error keeps the connection", func(t *testing.T) {
				db := s.connect(t, s.dsn)
				err := s.locks.DoTx(t.Context(), db, "job", func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO missing (n) VALUES (1)")
					return err
				})
				require.Error(t, err)
				assert.Equal(t, 1, db.Stats().Idle)
			})

			if driver == "pgx" {
				testReadOnlyConnectionsOfPgx(t, s)
			}
		})
	}
}

func testReadOnlyConnectionsOfPgx(t *testing.T, s *service) {
	doTx := func(t *testing.T, db pgxDatabase, statement string) error {
		return mutexpgx.DoTx(t.Context(), s.locks, db, "job", func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, statement)
			return err
		})
	}
	const insert = "INSERT INTO events (n) VALUES (1)"

	for kind, wrap := range pgxPools {
		t.Run(kind+" replaces only a read-only connection", func(t *testing.T) {
			pool, err := pgxpool.New(t.Context(), s.dsn)
			require.NoError(t, err)
			defer pool.Close()

			for _, statement := range []string{insert, "SELECT 1"} { // after the latter, the fence is refused
				_, err = pool.Exec(t.Context(), readOnlySession)
				require.NoError(t, err)
				require.ErrorContains(t, doTx(t, wrap(pool), statement), "25006")
				require.NoError(t, doTx(t, wrap(pool), insert))
			}

			require.ErrorContains(t, doTx(t, wrap(pool), "SELECT 1/0"), "22012")
			require.NoError(t, doTx(t, wrap(pool), insert))
			assert.EqualValues(t, 3, pool.Stat().NewConnsCount())
		})
	}

	t.Run("a connection of the caller stays open", func(t *testing.T) {
		conn, err := pgx.Connect(t.Context(), s.dsn)
		require.NoError(t, err)
		defer conn.Close(context.Background())

		_, err = conn.Exec(t.Context(), readOnlySession)
		require.NoError(t, err)
		require.ErrorContains(t, doTx(t, conn, insert), "25006")
		require.NoError(t, conn.Ping(t.Context()))
	})
}
