package sqlite

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// application opens a file as the comment of Fence says.
func application(t *testing.T, path string) *sql.DB {
	return connect(t, path+"?_txlock=immediate&_pragma=busy_timeout(5000)")
}

func connect(t *testing.T, address string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func begin(t *testing.T, db *sql.DB, statements ...string) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	for _, statement := range statements {
		_, err := tx.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	return tx
}

func TestFenceRefusesATransactionThatItCannotProtect(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())
	lease := grant(t, s, claim("job", time.Hour))
	for problem, all := range map[string][]any{
		"another database":      {begin(t, application(t, openStore(t, newPath(t), systemClock()).path)), begin(t, connect(t, ":memory:")), emptydb.Begin(t)},
		"committed by itself":   {begin(t, application(t, s.path), "COMMIT")},
		"a *sql.Tx is expected": {application(t, s.path)},
	} {
		for _, tx := range all {
			err := s.Fence(t.Context(), tx, lease)
			require.ErrorIs(t, err, store.ErrInvalid)
			require.ErrorContains(t, err, problem)
		}
	}
}

// A deferred transaction still sees the row after a takeover.
func TestFenceDoesNotTrustAnOldSnapshot(t *testing.T) {
	t.Parallel()
	clock := newFakeClock("boot")
	s := openStore(t, newPath(t), clock.read)
	stale := grant(t, s, claim("job", time.Second))
	tx := begin(t, connect(t, s.path), "SELECT count(*) FROM leases")
	clock.pass(time.Minute)
	grant(t, s, claim("job", time.Hour))

	err := s.Fence(t.Context(), tx, stale)
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.ErrorContains(t, err, "_txlock=immediate")
}

func TestFileWithTheApplicationsTablesOpensAgain(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())
	lease := grant(t, s, claim("job", time.Hour))
	tx := begin(t, application(t, s.path), "CREATE TABLE accounts (balance INTEGER)")
	require.NoError(t, s.Fence(t.Context(), tx, lease))
	require.NoError(t, tx.Commit())

	_, err := openStore(t, s.path, systemClock()).Acquire(t.Context(), claim("job", time.Hour))
	require.ErrorIs(t, err, store.ErrHeld)
}

func TestDeferredConstraintIsAClearRefusal(t *testing.T) {
	t.Parallel()
	s := openStore(t, newPath(t), systemClock())
	locks, err := mutex.New(s, mutex.Config{})
	require.NoError(t, err)
	defer locks.Close(t.Context())
	err = locks.DoTx(t.Context(), connect(t, s.path+"?_txlock=immediate&_pragma=foreign_keys(1)"), "job", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `CREATE TABLE staff (id INTEGER PRIMARY KEY, boss REFERENCES staff DEFERRABLE INITIALLY DEFERRED);
			INSERT INTO staff VALUES (1, 2)`)
		return err
	})
	require.ErrorContains(t, err, "commit: constraint failed")
	require.NotErrorIs(t, err, store.ErrUnclear)
}

func TestTransactionsBackToBackDoNotStarveTheRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, newPath(t), systemClock())
		locks := newClient(t, s)
		db := application(t, s.path)
		g, err := locks.Lock(t.Context(), "import", mutex.WithTTL(3*time.Second))
		require.NoError(t, err)
		slowly := func(context.Context, *sql.Tx) error {
			time.Sleep(200 * time.Millisecond)
			return nil
		}

		for range 20 {
			require.NoError(t, locks.DoTx(g.Context(), db, "import", slowly, mutex.WithJoin()))
		}

		for range 20 {
			tx := begin(t, db)
			require.NoError(t, slowly(g.Context(), tx))
			require.NoError(t, g.Fence(g.Context(), tx))
			require.NoError(t, tx.Commit())
			time.Sleep(10 * time.Millisecond) // as the comment of Fence advises
		}
		require.NoError(t, g.Unlock())
	})
}
