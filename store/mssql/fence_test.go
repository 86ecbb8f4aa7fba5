package mssql_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func TestFence(t *testing.T) {
	t.Parallel()
	sim := server(t)
	s, db := ready(t, sim), database(t, sim)
	fenceCases(t, s, db, func(d time.Duration) { sim.Node.Step(d) })

	t.Run("a transaction on another database", func(t *testing.T) {
		other := server(t)
		c := grant(t, s, claim("elsewhere", time.Minute))
		for _, prepare := range []func(){func() {}, func() { ready(t, other) }} { // without a table of leases, and with one
			prepare()
			tx := begin(t, database(t, other), sql.LevelReadCommitted)
			err := s.Fence(t.Context(), tx, c)
			require.ErrorIs(t, err, store.ErrInvalid)
			require.ErrorContains(t, err, "another database")
			require.NoError(t, tx.Rollback())
		}
	})
}

func TestFenceUnderRCSI(t *testing.T) {
	bubble(t, "a takeover that is not committed yet", func(t *testing.T) {
		sim := server(t)
		sim.Node.SetRCSI(true)
		s, db := ready(t, sim), database(t, sim)
		c := grant(t, s, claim("job", time.Minute))
		takeover, tx := begin(t, db, sql.LevelReadCommitted), begin(t, db, sql.LevelReadCommitted)
		_, err := takeover.ExecContext(t.Context(), "UPDATE lease.Leases SET OwnerInstanceId = N'another'")
		require.NoError(t, err)
		fenced := make(chan error, 1)
		go func() { fenced <- s.Fence(t.Context(), tx, c) }()
		synctest.Wait()
		require.Empty(t, fenced, "a SELECT would read the old version of the row")
		require.NoError(t, takeover.Commit())
		require.ErrorIs(t, <-fenced, store.ErrLost)
		require.NoError(t, tx.Rollback())
	})
}

// fenceCases runs on real servers too. elapse waits until leases of five seconds have expired.
func fenceCases(t *testing.T, s *mssql.Store, db *sql.DB, elapse func(time.Duration)) {
	first := claim("first", time.Minute) // the first Acquire is slow, and sweeps
	grant(t, s, first)
	require.NoError(t, release(t, s, first).Err)

	t.Run("other owners wait for the transaction", func(t *testing.T) {
		next := claim("job", 30*time.Second)
		c := grant(t, s, claim("job", 5*time.Second))
		tx := begin(t, db, sql.LevelReadCommitted)
		require.NoError(t, s.Fence(t.Context(), tx, c))
		elapse(6 * time.Second)
		_, err := s.Acquire(t.Context(), next)
		require.ErrorIs(t, err, store.ErrUnavailable, "the lease has expired, but the transaction has not ended")
		busy := &store.UnavailableError{}
		require.ErrorAs(t, err, &busy)
		require.True(t, busy.Busy)
		require.NoError(t, tx.Commit())

		other := grant(t, s, next)
		tx = begin(t, db, sql.LevelReadCommitted)
		require.ErrorIs(t, s.Fence(t.Context(), tx, c), store.ErrLost)
		require.NoError(t, s.Fence(t.Context(), tx, other))
		require.NoError(t, s.Fence(t.Context(), struct{ *sql.Tx }{tx}, other), "the transaction of an ORM")
		require.NoError(t, tx.Rollback())
		require.NoError(t, release(t, s, next).Err)
	})

	t.Run("an Acquire is applied again after another owner has come and gone", func(t *testing.T) {
		late, other := claim("stray", 5*time.Second), claim("stray", 5*time.Second)
		c := grant(t, s, late)
		elapse(6 * time.Second)
		grant(t, s, other)
		release(t, s, other)
		again := grant(t, s, late)
		tx := begin(t, db, sql.LevelReadCommitted)
		require.ErrorIs(t, s.Fence(t.Context(), tx, c), store.ErrLost)
		require.NoError(t, s.Fence(t.Context(), tx, again))
		require.NoError(t, tx.Rollback())
		release(t, s, late)
	})

	t.Run("an expired lease is still valid if no other owner has the name", func(t *testing.T) {
		late := claim("late", 5*time.Second)
		c := grant(t, s, late)
		elapse(6 * time.Second)
		tx := begin(t, db, sql.LevelReadCommitted)
		require.NoError(t, s.Fence(t.Context(), tx, c))
		require.NoError(t, tx.Commit())
		release(t, s, late)
		tx = begin(t, db, sql.LevelReadCommitted)
		require.ErrorIs(t, s.Fence(t.Context(), tx, c), store.ErrLost)
		require.NoError(t, tx.Rollback())
	})

	t.Run("a lock with several rows", func(t *testing.T) { severalRowsCases(t, s, db) })

	t.Run("transactions that cannot be used", func(t *testing.T) {
		bad := claim("bad", time.Minute)
		c := grant(t, s, bad)
		tx := begin(t, db, sql.LevelSnapshot)
		err := s.Fence(t.Context(), tx, c)
		require.ErrorIs(t, err, store.ErrInvalid)
		require.ErrorContains(t, err, "READ COMMITTED")
		require.NoError(t, tx.Rollback())

		tx = begin(t, db, sql.LevelReadCommitted)
		_, err = tx.ExecContext(t.Context(), "ROLLBACK TRANSACTION")
		require.NoError(t, err)
		require.ErrorIs(t, s.Fence(t.Context(), tx, c), store.ErrInvalid, "later statements would commit by themselves")
		_ = tx.Rollback()
		require.ErrorIs(t, s.Fence(t.Context(), tx, c), store.ErrInvalid, "the transaction has ended")
		require.ErrorIs(t, s.Fence(t.Context(), db, c), store.ErrInvalid)
		require.NoError(t, release(t, s, bad).Err)
	})
}

// severalRowsCases checks the batch that fences a LockAll.
func severalRowsCases(t *testing.T, s *mssql.Store, db *sql.DB) {
	fenceAll := dialect.Of(s).FenceAll
	var held []store.Lease
	for _, name := range []string{"first", `a "quote"`, `back\slash`, "<&> '%_[", "ä€😀", "Last", strings.Repeat("界", 200)} {
		c := claim(name, time.Hour)
		c.Owner += `"\é`
		held = append(held, grant(t, s, c))
	}
	neighbor := grant(t, s, claim("a quote", time.Hour))

	isLocked := func(l store.Lease) bool {
		const touch = "SET LOCK_TIMEOUT 20; UPDATE %s SET Metadata = Metadata WHERE LeaseName = @p1"
		_, err := db.ExecContext(t.Context(), fmt.Sprintf(touch, mssql.TableOf(s)), l.Name)
		if err != nil {
			require.Regexp(t, "(?i)lock (request )?time ?out", err.Error())
		}
		return err != nil
	}

	tx := begin(t, db, sql.LevelReadCommitted)
	require.NoError(t, fenceAll(t.Context(), struct{ *sql.Tx }{tx}, held))
	for _, l := range held {
		assert.True(t, isLocked(l), l.Name)
	}
	assert.False(t, isLocked(neighbor))

	for _, i := range []int{0, len(held) / 2, len(held) - 1} {
		for _, change := range []func(*store.Lease){
			func(l *store.Lease) { l.Name = "missing" },
			func(l *store.Lease) { l.Owner = strings.ToUpper(l.Owner) },
			func(l *store.Lease) { l.Owner += " " },
			func(l *store.Lease) { l.Acquired = l.Acquired.Add(time.Microsecond) },
		} {
			grants := slices.Clone(held)
			change(&grants[i])
			assert.ErrorIs(t, fenceAll(t.Context(), tx, grants), dialect.ErrNotAll, "%+v", grants[i])
		}
	}
	require.NoError(t, tx.Rollback())

	tx = begin(t, db, sql.LevelSnapshot)
	require.ErrorIs(t, fenceAll(t.Context(), tx, held), store.ErrInvalid)
	require.NoError(t, tx.Rollback())

	tx = begin(t, db, sql.LevelReadCommitted)
	_, err := tx.ExecContext(t.Context(), "ROLLBACK TRANSACTION")
	require.NoError(t, err)
	require.ErrorIs(t, fenceAll(t.Context(), tx, held), store.ErrInvalid)
	_ = tx.Rollback()

	for _, l := range append(held, neighbor) {
		require.NoError(t, release(t, s, store.Claim{Name: l.Name, Owner: l.Owner}).Err)
	}
}

// TestFenceOnAFullPool fences a lost lease in the transaction that uses the last connection of the application's pool.
func TestFenceOnAFullPool(t *testing.T) {
	bubble(t, "the lease is lost", func(t *testing.T) {
		sim := server(t)
		other, db := ready(t, sim), database(t, sim)
		db.SetMaxOpenConns(1)
		s, err := mssql.New(db, mssql.Config{})
		require.NoError(t, err)
		c := claim("job", time.Minute)
		lease := grant(t, s, c)
		release(t, other, c)
		tx := begin(t, db, sql.LevelReadCommitted)
		defer tx.Rollback()
		began := time.Now()
		require.ErrorIs(t, s.Fence(t.Context(), tx, lease), store.ErrLost)
		require.LessOrEqual(t, time.Since(began), 2*time.Second)
	})
}

func begin(t *testing.T, db *sql.DB, level sql.IsolationLevel) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(context.WithoutCancel(t.Context()), &sql.TxOptions{Isolation: level})
	require.NoError(t, err)
	return tx
}
