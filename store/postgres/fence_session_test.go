package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// The tests in this file are about what a fence does to the application's session.

func TestFenceNeverKeepsAPlanThatScansTheTable(t *testing.T) {
	t.Parallel()
	const burst = 10_000
	for _, test := range []struct{ live, dead int }{{0, 0}, {1, 0}, {50, 0}, {0, burst}, {2, burst}, {30, burst}} {
		t.Run(fmt.Sprintf("%d rows after a burst of %d", test.live, test.dead), func(t *testing.T) {
			dsn := pgtest.Shared(t)
			cfg := newTable(t, dsn)
			s := ready(t, dsn, cfg)
			table := quote(cfg.Schema, cfg.Table)
			fillAndVacuum(t, dsn, table, test.live, test.dead)
			grant, err := s.Acquire(t.Context(), claim("job", time.Hour))
			require.NoError(t, err)
			second, err := s.Acquire(t.Context(), claim("report", time.Hour))
			require.NoError(t, err)

			for _, mode := range []string{"auto", "force_generic_plan", "force_custom_plan"} {
				t.Run(mode, func(t *testing.T) {
					ctx := t.Context()
					conn, err := pgx.Connect(ctx, with(dsn, "plan_cache_mode", mode))
					require.NoError(t, err)
					defer conn.Close(ctx)

					tx, err := conn.Begin(ctx)
					require.NoError(t, err)
					const fences = 10 // the server decides on its plan after five
					for range fences {
						require.NoError(t, s.Fence(ctx, tx, grant))
						require.NoError(t, dialect.Of(s).FenceAll(ctx, tx, []store.Lease{grant, second}))
					}

					var scans, fetched int
					const counters = "SELECT seq_scan, idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relid = $1::text::regclass"
					require.NoError(t, tx.QueryRow(ctx, counters, table).Scan(&scans, &fetched))
					assert.Zero(t, scans)
					assert.Equal(t, (1+2)*fences, fetched)
				})
			}
		})
	}
}

// fillAndVacuum leaves only the live rows in a table, but its index keeps the pages of the dead rows too.
func fillAndVacuum(t *testing.T, dsn, table string, live, dead int) {
	t.Helper()
	const insert = "INSERT INTO %s SELECT %s, n, now(), now(), now() + interval '1 hour' FROM generate_series(1, %d) AS n"
	const longName = "rpad(n::text, 200, '.')" // so that few rows make a large index
	exec(t, dsn, fmt.Sprintf(insert, table, "n", live))

	// After a DELETE, the snapshots of parallel tests could keep VACUUM from removing these rows.
	exec(t, dsn, "BEGIN; "+fmt.Sprintf(insert, table, longName, dead)+"; ROLLBACK")
	exec(t, dsn, "VACUUM ANALYZE "+table)
}

func TestFenceIsNotPlannedEachTime(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgtest.Shared(t)
	locks, err := mutex.New(ready(t, dsn, newTable(t, dsn)), mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(ctx)
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	defer conn.Close(ctx)
	if strings.HasPrefix(conn.PgConn().ParameterStatus("server_version"), "13.") {
		t.Skip("PostgreSQL 13 does not count its plans")
	}

	for range 10 {
		require.NoError(t, mutexpgx.DoTx(ctx, locks, conn, "job", func(context.Context, pgx.Tx) error { return nil }))
	}

	var reused int
	const plans = "SELECT generic_plans FROM pg_prepared_statements WHERE statement LIKE 'WITH tx AS%'"
	require.NoError(t, conn.QueryRow(ctx, plans).Scan(&reused))
	assert.Positive(t, reused)
}

// observedFences is a wrapper that notes the idle limit of a transaction after each fence.
type observedFences struct {
	*postgres.Store
	limit string
}

const showIdleLimit = "SHOW idle_in_transaction_session_timeout"

func (o *observedFences) Fence(ctx context.Context, tx any, grant store.Lease) error {
	if err := o.Store.Fence(ctx, tx, grant); err != nil {
		return err
	}
	if native, ok := tx.(pgx.Tx); ok {
		return native.QueryRow(ctx, showIdleLimit).Scan(&o.limit)
	}
	return tx.(*sql.Tx).QueryRowContext(ctx, showIdleLimit).Scan(&o.limit)
}

func TestDoTxLimitsTheTimeUntilItsCommit(t *testing.T) {
	t.Parallel()
	t.Run("direct", func(t *testing.T) { testIdleLimit(t, pgtest.Shared(t), pgtest.Shared(t)) })
	t.Run("PgBouncer", func(t *testing.T) {
		pace.Long(t)
		server := pgtest.Start(t)
		bouncer := server.Bouncer(t)
		for _, mode := range []string{"cache_describe", "exec", "simple_protocol"} {
			testIdleLimit(t, server.DSN(), with(bouncer, "default_query_exec_mode", mode))
		}
	})
}

func testIdleLimit(t *testing.T, storeDSN, appDSN string) {
	ctx := t.Context()
	observed := &observedFences{Store: ready(t, storeDSN, newTable(t, storeDSN))}
	locks, err := mutex.New(observed, mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(ctx)
	db, err := sql.Open("pgx", appDSN)
	require.NoError(t, err)
	defer db.Close()
	conn, err := pgx.Connect(ctx, appDSN)
	require.NoError(t, err)
	defer conn.Close(ctx)

	for _, test := range []struct {
		ttl        time.Duration
		work, want string
	}{
		{20 * time.Second, "SELECT 1", "30s"},
		{24 * time.Hour, "SELECT 1", "1d"},
		{time.Hour, "SET LOCAL idle_in_transaction_session_timeout = '7min'", "7min"},
		{time.Minute, "SET LOCAL idle_in_transaction_session_timeout = 59999", "59999ms"},
		{time.Minute, "SET LOCAL idle_in_transaction_session_timeout = '1d'", "1min"},
	} {
		err := locks.DoTx(ctx, db, "job", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, test.work)
			return err
		}, mutex.WithTTL(test.ttl))
		require.NoError(t, err)
		assert.Equal(t, test.want, observed.limit)

		err = mutexpgx.DoTx(ctx, locks, conn, "job", func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, test.work)
			return err
		}, mutex.WithTTL(test.ttl))
		require.NoError(t, err)
		assert.Equal(t, test.want, observed.limit)
	}

	g, err := locks.Lock(ctx, "job")
	require.NoError(t, err)
	defer g.Unlock()
	require.NoError(t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return g.Fence(g.Context(), tx) }))
	assert.Equal(t, "0", observed.limit, "a manual fence sets no limit, and DoTx has left none in the session")
}
