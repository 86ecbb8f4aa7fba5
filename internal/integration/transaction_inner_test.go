package integration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
)

func noWork(context.Context) error { return nil }

// appender runs a transaction that appends an event, and then calls fn.
type appender func(ctx context.Context, name string, fn func(context.Context) error, opts ...mutex.Option) error

func (s *service) appendThen(ctx context.Context, name string, fn func(context.Context) error, opts ...mutex.Option) error {
	return s.locks.DoTx(ctx, s.db, name, func(ctx context.Context, tx *sql.Tx) error {
		return errors.Join(appendEvent(ctx, tx), fn(ctx))
	}, opts...)
}

// pgxAppender returns an appender that uses a pool of pgx.
func (s *service) pgxAppender(t *testing.T) appender {
	pool, err := pgxpool.New(t.Context(), s.dsn)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	return func(ctx context.Context, name string, fn func(context.Context) error, opts ...mutex.Option) error {
		return mutexpgx.DoTx(ctx, s.locks, pool, name, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO events (n) VALUES (1)")
			return errors.Join(err, fn(ctx))
		}, opts...)
	}
}

func TestLocksAndTransactionsCompose(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			t.Run("calls inside DoTx", func(t *testing.T) { testCallsInside(t, s, s.appendThen) })
			t.Run("the recipe", func(t *testing.T) { testRecipe(t, s) })
			if driver == "pgx" {
				t.Run("calls inside mutexpgx.DoTx", func(t *testing.T) { testCallsInside(t, s, s.pgxAppender(t)) })
			}
			if driver != "sqlite" {
				t.Run("a fenced inner lock", func(t *testing.T) { testFencedInnerLock(t, s) })
			}
			if driver == "pgx" || driver == "mysql" {
				t.Run("an old snapshot", func(t *testing.T) { testSnapshotOlderThanInnerLock(t, s) })
			}
		})
	}
}

// testCallsInside checks both refusals, and follows the advice of each.
func testCallsInside(t *testing.T, s *service, doTx appender) {
	// expect checks the error of a transaction with the function fn, and how many events it has left.
	expect := func(ctx context.Context, want error, events int, fn func(context.Context) error) {
		t.Helper()
		before := s.events(t)
		require.ErrorIs(t, doTx(ctx, "order", fn, mutex.WithJoin()), want)
		require.Equal(t, before+events, s.events(t))
	}
	brief := mutex.WithWait(time.Second)
	lockInside := func(ctx context.Context) error { return s.locks.Do(ctx, "account", noWork, mutex.WithJoin(), brief) }

	expect(t.Context(), mutex.ErrNested, 0, lockInside)
	expect(t.Context(), mutex.ErrNested, 0, func(ctx context.Context) error { return doTx(ctx, "account", noWork, brief) })

	all, err := s.locks.LockAll(t.Context(), []string{"account", "order"})
	require.NoError(t, err)
	expect(all[0].Context(), nil, 1, lockInside)
	require.NoError(t, all.Unlock())
	if s.driver == "sqlite" {
		return // the rest needs two writers at once
	}

	expect(t.Context(), nil, 1, func(ctx context.Context) error { return s.locks.Do(ctx, "account", noWork, mutex.WithParent(ctx)) })

	declined := errors.New("declined")
	expect(t.Context(), declined, 1, func(ctx context.Context) error {
		require.NoError(t, doTx(ctx, "audit", noWork, mutex.WithoutCancel(), mutex.WithMaxHold(time.Minute)))
		return declined
	})

	var kept *mutex.Guard
	keep := func(ctx context.Context) (err error) {
		kept, err = s.locks.Lock(ctx, "account", mutex.WithTTL(time.Hour)) // no renewal tells the client of a loss
		return err
	}
	expect(t.Context(), nil, 1, keep)
	require.NoError(t, kept.Unlock())

	expect(t.Context(), mutex.ErrLost, 0, func(ctx context.Context) error {
		require.NoError(t, keep(ctx))
		_, err := s.locks.Store().Release(ctx, []store.Claim{{Name: kept.Name(), Owner: kept.Owner()}})
		return err
	})
	require.ErrorIs(t, kept.Unlock(), mutex.ErrLost)
}

// The fence keeps the row until the commit, so the Unlock inside the function frees nothing.
func testFencedInnerLock(t *testing.T, s *service) {
	require.NoError(t, s.locks.DoTx(t.Context(), s.db, "order", func(ctx context.Context, tx *sql.Tx) error {
		g, err := s.locks.Lock(ctx, "fenced")
		require.NoError(t, err)
		require.NoError(t, g.Fence(ctx, tx))

		brief, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, g.UnlockContext(brief), mutex.ErrUnavailable)
		return nil
	}))
}

// A snapshot that is older than a lock hides the writes of the previous holder.
func testSnapshotOlderThanInnerLock(t *testing.T, s *service) {
	before := s.events(t)
	var kept *mutex.Guard
	err := s.locks.DoTx(t.Context(), s.db, "order", func(ctx context.Context, tx *sql.Tx) (err error) {
		require.NoError(t, tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM events").Scan(new(int)))
		kept, err = s.locks.Lock(ctx, "account")
		return errors.Join(err, appendEvent(ctx, tx))
	}, mutex.WithIsolation(sql.LevelRepeatableRead))
	require.NoError(t, kept.Unlock())
	require.ErrorIs(t, err, mutex.ErrInvalid)
	require.ErrorContains(t, err, `"account"`, "the error names the lock that came too late")
	require.Equal(t, before, s.events(t))
}

type txKey struct{}

func inTx(ctx context.Context, locks *mutex.Client, db *sql.DB, names []string,
	fn func(context.Context, *sql.Tx) error) error {
	all, err := locks.LockAll(ctx, names, mutex.WithJoin(), mutex.WithWait(30*time.Second))
	if err != nil {
		return err
	}
	defer all.Unlock()

	if tx, ok := ctx.Value(txKey{}).(*sql.Tx); ok {
		return fn(all.Context(), tx) // the outermost call commits
	}
	return all[0].DoTx(db, func(ctx context.Context, tx *sql.Tx) error {
		return fn(context.WithValue(ctx, txKey{}, tx), tx)
	})
}

func TestManualShowsTheTestedRecipe(t *testing.T) {
	recipe := func(path string) string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(regexp.MustCompile(`(?ms)^func inTx\(.*?^}`).Find(text))
	}
	require.Equal(t, recipe("transaction_inner_test.go"), recipe("../../docs/transactions.md"))
}

// bank is a service whose methods call each other.
type bank struct {
	locks *mutex.Client
	db    *sql.DB
}

// credit reads and then writes, so it loses money without its lock.
func (b bank) credit(ctx context.Context, account int) error {
	return inTx(ctx, b.locks, b.db, []string{fmt.Sprint("account/", account)}, func(ctx context.Context, tx *sql.Tx) error {
		var cents int
		err := tx.QueryRowContext(ctx, fmt.Sprintf("SELECT cents FROM accounts WHERE id = %d", account)).Scan(&cents)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, fmt.Sprintf("UPDATE accounts SET cents = %d WHERE id = %d", cents+1, account))
		return err
	})
}

// creditBoth credits both accounts under the names.
func (b bank) creditBoth(ctx context.Context, names ...string) error {
	return inTx(ctx, b.locks, b.db, names, func(ctx context.Context, _ *sql.Tx) error {
		if err := b.credit(ctx, 1); err != nil {
			return err
		}
		return b.credit(ctx, 2)
	})
}

func testRecipe(t *testing.T, s *service) {
	for _, statement := range []string{
		"CREATE TABLE accounts (id INT PRIMARY KEY, cents INT NOT NULL)",
		"INSERT INTO accounts (id, cents) VALUES (1, 0), (2, 0)",
	} {
		_, err := s.db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	instances := []bank{{s.locks, s.db}, {open(t, s.dsn, leasehold.Config{}), s.db}}
	require.ErrorIs(t, instances[0].creditBoth(t.Context(), "account/1"), mutex.ErrNested, "a name is left out")

	const rounds = 3
	var workers errgroup.Group
	for _, b := range instances {
		for range rounds {
			workers.Go(func() error { return b.creditBoth(t.Context(), "account/1", "account/2", "invoice") })
			workers.Go(func() error { return b.credit(t.Context(), 2) })
		}
	}
	require.NoError(t, workers.Wait())

	for account, want := range map[int]int{1: 2 * rounds, 2: 4 * rounds} {
		var cents int
		require.NoError(t, s.db.QueryRowContext(t.Context(), fmt.Sprintf("SELECT cents FROM accounts WHERE id = %d", account)).Scan(&cents))
		require.Equal(t, want, cents)
	}
}
