package integration

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

// The tests in this file are about a PostgreSQL primary that default_transaction_read_only takes out of service.

// startCutover returns a service whose store overrides the setting, so that it keeps working like a store on the new primary.
func startCutover(t *testing.T) (*service, *pgtest.Server) {
	server := pgtest.Start(t)
	s := &service{driver: "pgx", dsn: server.DSN()}
	s.locks = open(t, server.DSN("default_transaction_read_only=off"), leasehold.Config{})
	s.db = s.connect(t, s.dsn)
	_, err := s.db.ExecContext(t.Context(), "CREATE TABLE events (n INT)")
	require.NoError(t, err)
	return s, server
}

// setReadOnly changes the setting of the server. The server signals its sessions before it accepts the next connection, so they
// all apply the value to their next statement once a new connection shows it.
func setReadOnly(t *testing.T, server *pgtest.Server, value string) {
	require.NoError(t, server.Set("default_transaction_read_only", value))
	require.Eventually(t, func() bool {
		shown, err := server.Ask(t.Context(), "SHOW default_transaction_read_only")
		return err == nil && shown == value
	}, time.Minute, time.Millisecond)
}

// script is the work of a transaction. It gets a function that executes a statement with the transaction's driver.
type script func(exec func(statement string) error) error

func statements(all ...string) script {
	return func(exec func(string) error) error {
		for _, statement := range all {
			if err := exec(statement); err != nil {
				return err
			}
		}
		return nil
	}
}

// postgresTx runs a script in a fenced transaction on a new pool. It reports whether the pool has kept its connection.
type postgresTx struct {
	name   string
	run    func(t *testing.T, g *mutex.Guard, work script) (kept bool, err error)
	manual bool // the caller manages the transaction, so the connection stays open
}

func (s *service) postgresTxs(dsn func(*testing.T) string) []postgresTx {
	doTx := func(t *testing.T, g *mutex.Guard, work script) (bool, error) {
		db := s.connect(t, dsn(t))
		err := s.locks.DoTx(g.Context(), db, g.Name(), func(ctx context.Context, tx *sql.Tx) error {
			return work(execIn(ctx, tx))
		}, mutex.WithJoin())
		return db.Stats().OpenConnections > 0, err
	}

	doTxWithPgx := func(t *testing.T, g *mutex.Guard, work script) (bool, error) {
		var conn *pgx.Conn
		pool := singleConnection(t, dsn(t), nil)
		err := mutexpgx.DoTx(g.Context(), s.locks, pool, g.Name(), func(ctx context.Context, tx pgx.Tx) error {
			conn = tx.Conn()
			return work(func(statement string) error {
				_, err := tx.Exec(ctx, statement)
				return err
			})
		}, mutex.WithJoin())
		require.NotNil(t, conn, err)
		return !conn.IsClosed(), err
	}

	fence := func(t *testing.T, g *mutex.Guard, work script) (bool, error) {
		db := s.connect(t, dsn(t))
		tx := begin(t, db, sql.LevelDefault)
		require.NoError(t, work(execIn(t.Context(), tx)))

		err := g.Fence(t.Context(), tx)
		if err == nil {
			require.NoError(t, tx.Commit())
		} else {
			require.NoError(t, tx.Rollback())
		}
		return db.Stats().OpenConnections > 0, err
	}

	return []postgresTx{{name: "DoTx", run: doTx}, {name: "mutexpgx", run: doTxWithPgx}, {name: "Fence", run: fence, manual: true}}
}

func execIn(ctx context.Context, tx *sql.Tx) func(string) error {
	return func(statement string) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	}
}

func TestNoFencePassesDuringACutover(t *testing.T) {
	t.Parallel()
	s, server := startCutover(t)
	t.Run("direct", func(t *testing.T) {
		testCutover(t, s, server, func(*testing.T) string { return s.dsn })
	})
	t.Run("PgBouncer", func(t *testing.T) {
		pace.Long(t)
		// Each transaction gets a new PgBouncer. Since 1.26, it restores the value of the setting that it saw first.
		testCutover(t, s, server, func(t *testing.T) string { return server.Bouncer(t) + "&default_query_exec_mode=cache_describe" })
	})
}

func testCutover(t *testing.T, s *service, server *pgtest.Server, dsn func(*testing.T) string) {
	const (
		insert    = "INSERT INTO events (n) VALUES (1)"
		readWrite = "SET TRANSACTION READ WRITE" // lib/pq begins each transaction like this
		override  = "SET LOCAL default_transaction_read_only = off"
	)

	for _, way := range s.postgresTxs(dsn) {
		for _, names := range []int{1, 5} {
			t.Run(fmt.Sprintf("%s with %d names", way.name, names), func(t *testing.T) {
				all := lockAll(t, s.locks, customers(names))
				before := s.events(t)
				requireRefused := func(work script) {
					t.Helper()
					kept, err := way.run(t, all[0], work)
					requireReadOnly(t, err)
					for _, remedy := range []string{"retry on a new connection", readWrite, override} {
						require.ErrorContains(t, err, remedy)
					}
					require.Equal(t, way.manual, kept)
					require.Equal(t, before, s.events(t))
				}

				setReadOnly(t, server, "off")
				requireRefused(func(exec func(string) error) error {
					err := exec(insert)
					setReadOnly(t, server, "on")
					return err
				})
				requireRefused(statements(readWrite, insert))
				requireRefused(statements(readWrite))
				requireRefused(statements("SELECT 1")) // the server itself refuses this fence

				kept, err := way.run(t, all[0], statements(readWrite, override, insert))
				require.NoError(t, err, "the remedy for a primary")
				assert.True(t, kept)

				setReadOnly(t, server, "off")
				_, err = way.run(t, all[0], statements(insert))
				require.NoError(t, err, "the remedy after a cutover")
				assert.Equal(t, before+2, s.events(t))
				assert.NoError(t, all.Unlock(), "the failures do not cost the lock")
			})
		}
	}
}

func TestFenceOnPostgresAsksForTheSettingOnlyAfterAMiss(t *testing.T) {
	t.Parallel()
	s := startService(t, "pgx")
	var log statementLog
	pool := singleConnection(t, s.dsn, &log)

	// send returns the statements between the function and the end of the transaction.
	send := func(t *testing.T, g *mutex.Guard, want error) []string {
		err := mutexpgx.DoTxUnder(g, pool, func(ctx context.Context, tx pgx.Tx) error {
			assert.Len(t, log.statements, 1, "only BEGIN precedes the function")
			err := insertWithPgx(ctx, tx)
			log.statements = nil
			return err
		})
		require.ErrorIs(t, err, want)
		require.EqualValues(t, 1, pool.Stat().IdleConns())

		sent := log.statements
		log.statements = nil
		return sent[:len(sent)-1]
	}

	for _, names := range []int{1, 40} {
		t.Run(fmt.Sprintf("%d rows are held", names), func(t *testing.T) {
			assert.Len(t, send(t, lockAll(t, s.locks, customers(names))[0], nil), 1)
		})

		t.Run(fmt.Sprintf("one of %d rows is lost", names), func(t *testing.T) {
			all := lockAll(t, s.locks, customers(names))
			s.takeAway(t, all[names/2])
			questions := slices.DeleteFunc(send(t, all[0], mutex.ErrLost), func(statement string) bool {
				return !strings.HasPrefix(statement, "SELECT current_setting")
			})
			assert.Len(t, questions, 1)
		})
	}
}
