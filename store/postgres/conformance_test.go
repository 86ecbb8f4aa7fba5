package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/storetest"
)

var schemas atomic.Int64

// newTable returns the name of an unused table in a new schema, which is dropped at the end of the test.
func newTable(t *testing.T, dsn string) postgres.Config {
	t.Helper()
	cfg := postgres.Config{Schema: fmt.Sprintf("Test %d.%d", time.Now().UnixNano(), schemas.Add(1)), Table: `my "leases"`}
	t.Cleanup(func() { exec(t, dsn, "DROP SCHEMA IF EXISTS "+quote(cfg.Schema)+" CASCADE") })
	return cfg
}

func quote(names ...string) string { return pgx.Identifier(names).Sanitize() }

// exec executes statements on a separate connection.
func exec(t *testing.T, dsn, statements string) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context()) // cleanups use exec too
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, statements, pgx.QueryExecModeSimpleProtocol)
	require.NoError(t, err, statements)
}

func open(t *testing.T, dsn string, cfg postgres.Config) *postgres.Store {
	t.Helper()
	s, err := postgres.Open(dsn, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// ready opens a store on an empty table.
func ready(t *testing.T, dsn string, cfg postgres.Config) *postgres.Store {
	t.Helper()
	s := open(t, dsn, cfg)
	require.NoError(t, s.EnsureSchema(t.Context()))
	return s
}

// home says on which server and table a store was opened.
type home struct {
	dsn string
	cfg postgres.Config
}

// conforms checks the rules of package store. server is the connection string of the server itself, without a pooler,
// and at returns the home for a case.
func conforms(t *testing.T, h storetest.Harness, server string, at func(*testing.T) home) {
	t.Helper()
	var homes sync.Map
	h.Open = func(t *testing.T) store.Store {
		home := at(t)
		s := ready(t, home.dsn, home.cfg)
		homes.Store(s, home)
		return s
	}
	h.Second = func(t *testing.T, first store.Store) store.Store {
		found, _ := homes.Load(first)
		s := open(t, found.(home).dsn, found.(home).cfg)
		homes.Store(s, found)
		return s
	}
	if h.Exact {
		h.StepClock = func(t *testing.T, st store.Store, d time.Duration) {
			found, _ := homes.Load(st)
			step(t, found.(home), d)
		}
		h.Elapse = h.StepClock
	}
	h.Begin = func(t *testing.T, st store.Store) *sql.Tx {
		found, _ := homes.Load(st)
		return beginSQL(t, found.(home).dsn)
	}
	h.LockRow = func(t *testing.T, st store.Store, name string) func() {
		found, _ := homes.Load(st)
		// The transaction bypasses the pooler. Otherwise the cases that run at once could occupy all of the pooler's
		// sessions, and each would wait for one to call its store.
		cfg, tx := found.(home).cfg, beginSQL(t, server)
		_, err := tx.ExecContext(t.Context(), "UPDATE "+quote(cfg.Schema, cfg.Table)+" SET owner = owner WHERE name = $1", name)
		require.NoError(t, err)
		return func() { require.NoError(t, tx.Rollback()) }
	}
	h.Exec = func(t *testing.T, f func(*testing.T)) {
		t.Parallel()
		f(t)
	}
	h.Granularity, h.PageSize, h.Surveys = time.Microsecond, 100, true
	storetest.Run(t, h)
}

// beginSQL begins a transaction of package sql on a separate connection.
func beginSQL(t *testing.T, dsn string) *sql.Tx {
	t.Helper()
	db, err := sql.Open("pgx", with(dsn, "default_query_exec_mode", "exec"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	return tx
}

// TestConformance checks the rules twice: with a clock that can be set, and through a pooler that gives each
// transaction another session.
func TestConformance(t *testing.T) {
	t.Parallel()
	t.Run("stopped clock", func(t *testing.T) {
		t.Parallel()
		dsn := pgtest.Shared(t)
		conforms(t, storetest.Harness{Surveys: true, Rounds: pace.ExhaustiveOrQuick(5, 2), Exact: true, OpenReplicated: replicated}, dsn, func(t *testing.T) home { return stopped(t, dsn) })

		h := stopped(t, dsn)
		h.cfg.Replicas = []string{dsn}
		_, err := ready(t, h.dsn, h.cfg).Confirm(t.Context(), []store.Lease{{Name: "job", Owner: "me/1"}})
		require.ErrorContains(t, err, "none of the replicas is a standby", "the replica must have responded")
	})
	t.Run("PgBouncer", func(t *testing.T) {
		pace.Long(t)
		t.Parallel()
		if testing.Short() {
			t.Skip("for the store's code it is a server like any other")
		}
		server := pgtest.Start(t)
		dsn := server.Bouncer(t)
		conforms(t, storetest.Harness{Surveys: true, Rounds: 2, Deaf: true}, server.DSN(), func(t *testing.T) home { return home{dsn, newTable(t, server.DSN())} })

		_, err := open(t, with(dsn, "statement_timeout", "5s"), postgres.Config{}).Acquire(t.Context(), claim("job", time.Minute))
		require.ErrorIs(t, err, store.ErrMisconfigured)
		require.ErrorContains(t, err, "remove that parameter")

		err = open(t, dsn, postgres.Config{}).Listen(t.Context(), func(name string) { t.Errorf("heard %q", name) })
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorContains(t, err, "pooler", "Listen must not wait for ever")
		for range pgtest.BouncerSessions { // open transactions, so each has another session
			var listening int
			require.NoError(t, begin(t, home{dsn: dsn}).conn.QueryRow(t.Context(), "SELECT count(*) FROM pg_listening_channels()", pgx.QueryExecModeExec).Scan(&listening))
			require.Zero(t, listening, "the sessions also serve other applications")
		}
	})
}

// replicated opens a store on a new primary, with a standby that is paused.
func replicated(t *testing.T) (store.Store, func()) {
	pace.Long(t)
	primary := pgtest.Start(t)
	standby := primary.Standby(t, "standby", "")
	s := ready(t, primary.DSN(), postgres.Config{Replicas: []string{primary.DSN(), standby.DSN()}})
	catchUp := func() {
		// A single statement must not wait for the replay, because its snapshot could conflict with that replay.
		exec(t, standby.DSN(), "SELECT pg_wal_replay_resume()")
		require.NoError(t, standby.CatchUp(t.Context(), primary))
		exec(t, standby.DSN(), "SELECT pg_wal_replay_pause()") // the standby checks this before it replays each record
	}
	catchUp()
	return s, catchUp
}

// stopped creates a table on a server whose clock stands still: the statements use another clock_timestamp() than the
// server's own. The table has further columns, with names that the statements use for something else.
func stopped(t *testing.T, dsn string) home {
	t.Helper()
	h := home{cfg: newTable(t, dsn)}
	script, err := postgres.Schema(h.cfg)
	require.NoError(t, err)
	further := strings.Fields("now since next next_since next_expires state still_next pause at first again n more c k l p s own wanted claimant ttl note waiter_row")
	exec(t, dsn, script+strings.NewReplacer("{s}", quote(h.cfg.Schema), "{t}", quote(h.cfg.Schema, h.cfg.Table)).Replace(
		`CREATE TABLE {s}.clock AS SELECT timestamptz '2026-05-06 07:08:09.123456+00' AS now;
		CREATE FUNCTION {s}.clock_timestamp() RETURNS timestamptz VOLATILE LANGUAGE sql AS 'SELECT now FROM {s}.clock';
		ALTER TABLE {t} ADD COLUMN `+strings.Join(further, " text, ADD COLUMN ")+" text"))
	h.dsn = with(dsn, "search_path", quote(h.cfg.Schema)+",pg_catalog")
	return h
}

func step(t *testing.T, h home, d time.Duration) {
	t.Helper()
	exec(t, h.dsn, fmt.Sprintf("UPDATE %s.clock SET now = now + %d * interval '1 us'", quote(h.cfg.Schema), d.Microseconds()))
}
