package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// conflictAtCommitSQL fails the commit of each serializable transaction that has read or written a row of the lock table.
// A policy records each such access in a second table, whose deferred trigger runs after the rows have been returned.
const conflictAtCommitSQL = `SET search_path = %[1]s;
CREATE TABLE accesses ();
CREATE FUNCTION record_access() RETURNS boolean LANGUAGE sql SECURITY DEFINER SET search_path FROM CURRENT
	AS 'INSERT INTO accesses DEFAULT VALUES RETURNING true';
CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END';
CREATE CONSTRAINT TRIGGER conflict AFTER INSERT ON accesses INITIALLY DEFERRED FOR EACH ROW
	WHEN (current_setting('transaction_isolation') = 'serializable') EXECUTE FUNCTION conflict();
CREATE POLICY record_access ON %[2]s USING (record_access());
ALTER TABLE %[2]s ENABLE ROW LEVEL SECURITY`

// conflictTracer is called after each serialization failure, before the store can retry.
type conflictTracer func()

func (conflictTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (conflictTracer) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (conflictTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (conflictTracer) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (f conflictTracer) TraceBatchEnd(_ context.Context, _ *pgx.Conn, end pgx.TraceBatchEndData) {
	if reported, ok := errors.AsType[*pgconn.PgError](end.Err); ok && reported.Code == "40001" {
		f()
	}
}

// conflicting is a table with [conflictAtCommitSQL].
type conflicting struct {
	home
	strict string          // the connection string of a user whose default level is SERIALIZABLE
	rival  *postgres.Store // has no conflicts
}

func newConflicting(t *testing.T) conflicting {
	t.Helper()
	h, rival := ownTable(t)
	postgres.Calm(rival)
	role := newRole(t, h.dsn, "")
	grants, err := postgres.Grants(h.cfg, role)
	require.NoError(t, err)
	exec(t, h.dsn, grants+fmt.Sprintf(conflictAtCommitSQL, quote(h.cfg.Schema), quote(h.cfg.Table)))
	return conflicting{h, with(as(h.dsn, role), "default_transaction_isolation", "serializable"), rival}
}

// open returns a new store that calls afterConflict after each conflict. It must have the given number of them.
func (c conflicting) open(t *testing.T, conflicts int, afterConflict func()) *postgres.Store {
	t.Helper()
	var seen atomic.Int32
	t.Cleanup(func() { assert.EqualValues(t, conflicts, seen.Load(), "conflicts") })

	cfg, err := pgxpool.ParseConfig(c.strict)
	require.NoError(t, err)
	cfg.ConnConfig.Tracer = conflictTracer(func() {
		seen.Add(1)
		afterConflict()
	})
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	s := onPool(t, pool, c.cfg)
	postgres.Calm(s)
	return s
}

// callsOnAHeldLock lists the calls that find a lock's row. Each returns its error ifReleased once that row is gone.
var callsOnAHeldLock = map[string]struct {
	ifReleased error
	call       func(context.Context, *postgres.Store, store.Claim) error
}{
	"handoff": {store.ErrHeld, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		next := claim(held.Name, time.Hour)
		next.Predecessor = held.Owner
		_, err := s.Acquire(ctx, next)
		return err
	}},
	"Renew": {store.ErrLost, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		return first(s.Renew(ctx, []store.Claim{held}))
	}},
	"Release": {store.ErrLost, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		return first(s.Release(ctx, []store.Claim{held}))
	}},
	"Finish": {store.ErrLost, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		_, err := s.Finish(ctx, held, time.Hour)
		return err
	}},
	"Break": {store.ErrNotFound, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		_, err := s.Break(ctx, held.Name, held.Owner)
		return err
	}},
	"Get": {store.ErrNotFound, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		_, err := s.Get(ctx, held.Name)
		return err
	}},
	"List": {store.ErrNotFound, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		for _, err := range s.List(ctx, held.Name) {
			return err
		}
		return store.ErrNotFound
	}},
	"Survey": {store.ErrNotFound, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		found, err := s.Survey(ctx, []string{held.Name})
		if len(found.Free) == 1 && found.Latest.Owner == "" {
			return store.ErrNotFound
		}
		return err
	}},
	"confirmation": {store.ErrNotFound, func(ctx context.Context, s *postgres.Store, held store.Claim) error {
		expires, err := postgres.ReadExpiry(ctx, s, held)
		if err == nil && expires.IsZero() {
			return store.ErrNotFound
		}
		return err
	}},
}

func TestCallIsRetriedAfterAConflictAtTheCommit(t *testing.T) {
	c := newConflicting(t)
	for name, test := range callsOnAHeldLock {
		t.Run(name+" succeeds", func(t *testing.T) {
			held := claim(t.Name(), time.Hour)
			_, err := c.rival.Acquire(t.Context(), held)
			require.NoError(t, err)

			assert.NoError(t, test.call(t.Context(), c.open(t, 1, func() {}), held))
		})

		t.Run(name+" forgets the first result", func(t *testing.T) {
			held := claim(t.Name(), time.Hour)
			_, err := c.rival.Acquire(t.Context(), held)
			require.NoError(t, err)
			s := c.open(t, 1, func() { assert.NoError(t, first(c.rival.Release(t.Context(), []store.Claim{held}))) })

			assert.ErrorIs(t, test.call(t.Context(), s, held), test.ifReleased)
		})
	}

	t.Run("sweep", func(t *testing.T) {
		other := begin(t, c.home)
		other.exec("INSERT INTO " + other.table + " VALUES ('old', 'gone/1', '2020-01-01', '2020-01-01', '2020-01-02'); COMMIT")
		postgres.Sweep(t.Context(), c.open(t, 1, func() {}))
		assert.Zero(t, other.count("SELECT count(*) FROM "+other.table+" WHERE name = 'old'"))
	})
}

func TestGrantAfterAConflictAtTheCommit(t *testing.T) {
	c := newConflicting(t)
	for _, mode := range []string{"cache_statement", "exec"} {
		t.Run("a free name is granted in the mode "+mode, func(t *testing.T) {
			s := open(t, with(c.strict, "default_query_exec_mode", mode), c.cfg)
			granted, err := s.Acquire(t.Context(), claim(mode, time.Hour))
			require.NoError(t, err)

			stored, err := c.rival.Get(t.Context(), mode)
			require.NoError(t, err)
			assert.Equal(t, stored.Owner, granted.Owner)
			assert.Equal(t, stored.Expires, granted.Expires)
		})
	}

	for _, waits := range []bool{false, true} {
		t.Run(fmt.Sprint("a rival comes before the retry, and Waits is ", waits), func(t *testing.T) {
			winner := claim(t.Name(), time.Hour)
			s := c.open(t, 1, func() {
				_, err := c.rival.Acquire(t.Context(), winner)
				assert.NoError(t, err)
			})

			loser := claim(winner.Name, time.Hour)
			loser.Waits = waits
			granted, err := s.Acquire(t.Context(), loser)

			var refusal *store.HeldError
			require.ErrorAs(t, err, &refusal)
			assert.Equal(t, winner.Owner, refusal.Lease.Owner)
			assert.Zero(t, granted)
		})
	}

	t.Run("a duplicate key in the second attempt is retried too", func(t *testing.T) {
		exec(t, c.dsn, "SET search_path = "+quote(c.cfg.Schema)+`;
			CREATE SEQUENCE attempts;
			CREATE FUNCTION duplicate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE unique_violation; END';
			CREATE TRIGGER duplicate AFTER INSERT ON accesses
				WHEN (current_setting('transaction_isolation') = 'read committed' AND nextval('attempts') = 1)
				EXECUTE FUNCTION duplicate()`)

		_, err := c.open(t, 1, func() {}).Acquire(t.Context(), claim(t.Name(), time.Hour))
		assert.NoError(t, err)
		assert.Greater(t, begin(t, c.home).count("SELECT last_value FROM "+quote(c.cfg.Schema, "attempts")), 1)
	})

	t.Run("the retries have a limit", func(t *testing.T) {
		exec(t, c.dsn, "SET search_path = "+quote(c.cfg.Schema)+`;
			CREATE CONSTRAINT TRIGGER always AFTER INSERT ON accesses INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION conflict()`)

		granted, err := c.open(t, 4, func() {}).Acquire(t.Context(), claim("job", time.Hour))
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.NotErrorIs(t, err, store.ErrUnclear)
		assert.Zero(t, granted)
		_, err = c.rival.Get(t.Context(), "job")
		assert.ErrorIs(t, err, store.ErrNotFound)
	})
}

func TestApplicationsTransactionIsNotRetriedAfterAConflictAtTheCommit(t *testing.T) {
	c := newConflicting(t)
	db, locks := applicationOn(t, c.strict, c.rival)

	runs := 0
	err := locks.DoTx(t.Context(), db, "job", func(context.Context, *sql.Tx) error {
		runs++
		return nil
	}, mutex.WithIsolation(sql.LevelSerializable))

	assert.ErrorContains(t, err, "40001")
	assert.Equal(t, 1, runs)
}
