package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// resetAlways makes PgBouncer drop the prepared statements of a session after each transaction.
const resetAlways = "server_reset_query_always = 1"

func TestDiagnosePassesBehindAPoolerEveryTime(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	const sessions = 2
	for name, setting := range map[string]string{"sessions are kept": "", "sessions are reset": resetAlways} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := newTable(t, server.DSN())
			ready(t, server.DSN(), cfg)
			dsn := server.Bouncer(t, fmt.Sprint("default_pool_size = ", sessions), setting)
			borrowed, err := postgres.New(pgxPool(t, dsn), cfg)
			require.NoError(t, err)
			defer borrowed.Close()

			for range sessions + 1 { // so two runs must share a session
				requireHealthy(t, open(t, dsn, cfg))
			}
			requireHealthy(t, borrowed)

			for range sessions { // open transactions, so each has another session
				session := begin(t, home{dsn: with(dsn, "default_query_exec_mode", "exec")})
				fences := session.count("SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE '%FOR KEY SHARE%'")
				assert.Zero(t, fences, "the fence of an application would collide with this statement")
			}
		})
	}
}

// requireHealthy checks that a diagnosis reaches its last step, and finds no problem.
func requireHealthy(t *testing.T, s *postgres.Store) {
	t.Helper()
	found := s.Diagnose(t.Context())
	for _, f := range found {
		require.False(t, f.Problem, "%+v", f)
	}
	require.Equal(t, "break", found[len(found)-1].Check)
}

func TestFenceNamesTheRemedyForMixedUpStatements(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	cfg := newTable(t, server.DSN())
	locks, err := mutex.New(ready(t, server.DSN(), cfg), mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(context.WithoutCancel(t.Context()))

	// Each function opens a pool, and returns a function that runs a fenced transaction on that pool.
	drivers := map[string]func(t *testing.T, dsn string) func() error{
		"database/sql": func(t *testing.T, dsn string) func() error {
			db, err := sql.Open("pgx", dsn)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, db.Close()) })
			return func() error {
				return locks.DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error { return nil })
			}
		},
		"pgxpool": func(t *testing.T, dsn string) func() error {
			pool := pgxPool(t, with(dsn, "pool_max_conns", "1"))
			return func() error {
				return mutexpgx.DoTx(t.Context(), locks, pool, "job", func(context.Context, pgx.Tx) error { return nil })
			}
		},
	}

	for driver, connect := range drivers {
		// check expects an error with the code and the class, and follows its advice.
		check := func(t *testing.T, dsn string, err error, code string, class error) {
			require.ErrorIs(t, err, class)
			var reported *pgconn.PgError
			require.ErrorAs(t, err, &reported)
			assert.Equal(t, code, reported.Code)
			assert.NotRegexp(t, "table|rows", err.Error())

			for range 2 {
				transact := connect(t, dsn+"&"+advised(t, execMode, err.Error())[0])
				require.NoError(t, transact())
				require.NoError(t, transact())
			}
		}

		t.Run(driver+", prepared by another process", func(t *testing.T) {
			dsn := server.Bouncer(t, "default_pool_size = 1")
			require.NoError(t, connect(t, dsn)())
			check(t, dsn, connect(t, dsn)(), "42P05", mutex.ErrMisconfigured)
		})
		t.Run(driver+", dropped by the pooler", func(t *testing.T) {
			dsn := server.Bouncer(t, resetAlways)
			transact := connect(t, dsn)
			require.NoError(t, transact())
			check(t, dsn, transact(), "26000", mutex.ErrUnavailable)
		})
	}
}

func pgxPool(t *testing.T, dsn string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}
