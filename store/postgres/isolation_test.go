package postgres_test

import (
	"cmp"
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/isolation"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

func TestFenceThroughPgBouncer(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	server := pgtest.Start(t)
	dsn, cfg := server.Bouncer(t), newTable(t, server.DSN())
	st := ready(t, dsn, cfg)
	for _, mode := range []string{"cache_describe", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			db, err := sql.Open("pgx", with(dsn, "default_query_exec_mode", mode))
			require.NoError(t, err)
			t.Cleanup(func() { _ = db.Close() })
			isolation.Run(t, isolation.Database{Store: st, DB: db, Table: quote(cfg.Schema, mode)}, isolation.Standard...)

			grant, err := st.Acquire(t.Context(), claim(mode, time.Hour))
			require.NoError(t, err)
			for statement, want := range map[string]error{"SELECT 1": nil, "COMMIT": mutex.ErrInvalid} {
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec(statement)
				require.NoError(t, err)
				require.ErrorIs(t, st.Fence(t.Context(), tx, grant), want, statement)
				require.NoError(t, tx.Rollback())
			}
		})
	}
}

// When a fence has waited for a row that changed meanwhile, the server evaluates the statement again. By then, the
// statement has a transaction ID of its own.
func TestFenceThatWaitsForItsRowStillNeedsATransaction(t *testing.T) {
	h, s, db, _ := fenceSetup(t)
	grant, err := s.Acquire(t.Context(), claim("job", time.Hour))
	require.NoError(t, err)
	writer, table := begin(t, h), quote(h.cfg.Schema, cmp.Or(h.cfg.Table, "leases"))
	writer.exec("SELECT FROM " + table + " FOR UPDATE")
	writer.exec("UPDATE " + table + " SET metadata = 'changed'")
	fenced := make(chan error, 1)
	go func() { fenced <- s.Fence(t.Context(), struct{ *sql.DB }{db}, grant) }()
	require.Eventually(t, func() bool {
		return writer.count("SELECT count(*) FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))") > 0
	}, time.Minute, 10*time.Millisecond)
	writer.exec("COMMIT")
	require.ErrorIs(t, <-fenced, mutex.ErrInvalid)
}

func TestFenceAtEachIsolationLevel(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Shared(t)
	cfg := newTable(t, dsn)
	st, strict := ready(t, dsn, cfg), with(dsn, "default_transaction_isolation", "serializable")
	db, err := sql.Open("pgx", strict)
	require.NoError(t, err)
	defer db.Close()
	pool, err := pgxpool.New(t.Context(), strict)
	require.NoError(t, err)
	defer pool.Close()

	t.Run("database/sql", func(t *testing.T) {
		isolation.Run(t, isolation.Database{Store: st, DB: db, Table: quote(cfg.Schema, "sql_ledger")}, isolation.Standard...)
	})
	t.Run("pgx", func(t *testing.T) {
		doTx := func(ctx context.Context, locks *mutex.Client, name string, fn func(isolation.Exec) error, opts ...mutex.Option) error {
			return mutexpgx.DoTx(ctx, locks, pool, name, func(ctx context.Context, tx pgx.Tx) error {
				return fn(func(statement string) error {
					_, err := tx.Exec(ctx, statement)
					return err
				})
			}, opts...)
		}
		isolation.Run(t, isolation.Database{Store: st, DB: db, Table: quote(cfg.Schema, "pgx_ledger"), DoTx: doTx}, isolation.Standard...)
	})
	t.Run("the server uses the level", func(t *testing.T) {
		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(t.Context())
		for want, opt := range map[string]mutex.Option{
			"read committed":  nil,
			"repeatable read": mutex.WithIsolation(sql.LevelRepeatableRead),
			"serializable":    mutex.WithIsolation(sql.LevelDefault),
		} {
			var withSQL, withPgx string
			require.NoError(t, locks.DoTx(t.Context(), db, "job", func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, "SHOW transaction_isolation").Scan(&withSQL)
			}, opt))
			require.NoError(t, mutexpgx.DoTx(t.Context(), locks, pool, "job", func(ctx context.Context, tx pgx.Tx) error {
				return tx.QueryRow(ctx, "SHOW transaction_isolation").Scan(&withPgx)
			}, opt))
			require.Equal(t, []string{want, want}, []string{withSQL, withPgx})
		}
	})
}
