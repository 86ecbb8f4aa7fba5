package integration

import (
	"context"
	"database/sql"
	"fmt"
	"math/bits"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
	"github.com/aaravsoft/leasehold/store"
)

// The tests in this file are about what the fence of a lock with many rows costs, and about losing one of these rows.

var serverDrivers = []string{"pgx", "mysql", "sqlserver"}

// unrenewed keeps renewals from telling the client about a loss, and from locking rows or taking round trips.
var unrenewed = mutex.WithTTL(time.Hour)

func customers(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("customer/%04d", i))
	}
	return names
}

func lockAll(t *testing.T, locks *mutex.Client, names []string) mutex.Guards {
	all, err := locks.LockAll(t.Context(), names, unrenewed)
	require.NoError(t, err)
	t.Cleanup(func() { _ = all.Unlock() })
	return all
}

// takeAway deletes the row of a guard without telling its client.
func (s *service) takeAway(t *testing.T, g *mutex.Guard) {
	results, err := s.locks.Store().Release(t.Context(), []store.Claim{{Name: g.Name(), Owner: g.Owner()}})
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
}

// transactor appends an event in a DoTx under the locks of ctx.
type transactor func(ctx context.Context, locks *mutex.Client) error

// transactors returns each form of DoTx that works with the service's database.
func (s *service) transactors(t *testing.T, dsn string) map[string]transactor {
	db := s.db
	if dsn != s.dsn {
		db = s.connect(t, dsn)
	}
	all := map[string]transactor{"database/sql": func(ctx context.Context, locks *mutex.Client) error {
		return locks.DoTx(ctx, db, "order", appendEvent)
	}}
	if s.driver != "pgx" {
		return all
	}

	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	all["mutexpgx"] = func(ctx context.Context, locks *mutex.Client) error {
		return mutexpgx.DoTx(ctx, locks, conn, "order", func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO events (n) VALUES (1)")
			return err
		})
	}
	return all
}

// roundTrips returns the fewest round trips of several calls, because drivers add some to connect, to prepare and to ping.
func roundTrips(network *proxy.Proxy, call func()) int {
	var counts [3]int
	for i := range counts {
		before := network.RoundTrips()
		call()
		counts[i] = network.RoundTrips() - before
	}
	return min(counts[0], counts[1], counts[2])
}

// countedFences is a wrapper with a Fence of its own.
type countedFences struct {
	store.Store
	names []string
}

func (c *countedFences) Unwrap() store.Store { return c.Store }

func (c *countedFences) Fence(ctx context.Context, tx any, grant store.Lease) error {
	c.names = append(c.names, grant.Name)
	fencer, _ := store.As[store.Fencer](c.Store)
	return fencer.Fence(ctx, tx, grant)
}

func TestFenceCostsOneStatementForAllLocks(t *testing.T) {
	t.Parallel()
	for _, driver := range serverDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn)
			wrapper := &countedFences{Store: s.locks.Store()}
			wrapped, err := mutex.New(wrapper, mutex.Config{})
			require.NoError(t, err)
			defer wrapped.Close(context.Background())

			for form, doTx := range s.transactors(t, dsn) {
				cost := func(ctx context.Context, locks *mutex.Client) int {
					return roundTrips(network, func() { require.NoError(t, doTx(ctx, locks), form) })
				}
				underAll := func(locks *mutex.Client, n int) int {
					all := lockAll(t, locks, customers(n))
					defer all.Unlock()
					return cost(all.Context(), locks)
				}

				want := cost(t.Context(), s.locks)
				if driver == "mysql" {
					want += 2 // to limit the idle time, and to restore it
				}
				assert.Equal(t, want, underAll(s.locks, 1), form)
				assert.Equal(t, want, underAll(s.locks, 12), form)
				require.NoError(t, s.locks.RWLock("catalog", 12).Write(t.Context(), func(ctx context.Context) error {
					assert.Equal(t, want, cost(ctx, s.locks), "%s, under a writer", form)
					return nil
				}))

				assert.Equal(t, want+5, underAll(wrapped, 5), "%s: only the first fence checks that the transaction is open", form)
				assert.Subset(t, wrapper.names, customers(5), "a wrapper's Fence sees every row")
			}
		})
	}
}

func TestKeptLocksShareTheFenceOfTheirTransaction(t *testing.T) {
	t.Parallel()
	for _, driver := range serverDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn)
			db := s.connect(t, dsn)

			// importItems locks n items inside a DoTx, and keeps them until it has returned.
			importItems := func(n int, beforeCommit func(mutex.Guards)) error {
				var kept mutex.Guards
				defer func() { _ = kept.Unlock() }()
				return s.locks.DoTx(t.Context(), db, "import", func(ctx context.Context, tx *sql.Tx) error {
					for _, name := range customers(n) {
						g, err := s.locks.Lock(ctx, name, unrenewed)
						require.NoError(t, err)
						kept = append(kept, g)
					}
					beforeCommit(kept)
					return appendEvent(ctx, tx)
				}, unrenewed)
			}
			cost := func(n int) int {
				return roundTrips(network, func() { require.NoError(t, importItems(n, func(mutex.Guards) {})) })
			}
			assert.Equal(t, cost(1), cost(12))

			events := s.events(t)
			err := importItems(12, func(kept mutex.Guards) { s.takeAway(t, kept[7]) })
			require.ErrorIs(t, err, mutex.ErrLost)
			assert.ErrorContains(t, err, "customer/0007")
			assert.Equal(t, events, s.events(t))
		})
	}
}

func TestDoTxFailsIfAnyRowOfItsOuterLockIsLost(t *testing.T) {
	t.Parallel()
	for _, driver := range allDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			for form, doTx := range s.transactors(t, s.dsn) {
				for _, lost := range []int{0, 2, 4} {
					all := lockAll(t, s.locks, customers(5))
					s.takeAway(t, all[lost])
					err := doTx(all.Context(), s.locks)
					require.ErrorIs(t, err, mutex.ErrLost, form)
					require.ErrorContains(t, err, all[lost].Name(), form)
					require.ErrorIs(t, all.Unlock(), mutex.ErrLost)
				}
			}
			require.Zero(t, s.events(t))

			all := lockAll(t, s.locks, customers(5))
			require.NoError(t, all[2].Unlock())
			require.NoError(t, all[0].DoTx(s.db, appendEvent), "the work does not depend on a name that it has unlocked")
		})
	}
}

func TestFindingTheLostRowTakesFewRequests(t *testing.T) {
	t.Parallel()
	const names = 64
	for _, driver := range serverDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn) // for the requests of both the store and the application
			db := s.connect(t, dsn)
			all := lockAll(t, open(t, dsn, leasehold.Config{}), customers(names))
			last := all[names-1]

			// On PostgreSQL, the first fence of this transaction is a serialization conflict.
			var early *sql.Tx
			if driver == "pgx" {
				early = begin(t, db, sql.LevelRepeatableRead)
				require.NoError(t, appendEvent(t.Context(), early))
			}
			s.takeAway(t, last)

			fence := func(tx *sql.Tx) {
				err := all[0].Fence(t.Context(), tx)
				require.ErrorIs(t, err, mutex.ErrLost)
				require.ErrorContains(t, err, last.Name())
				require.NoError(t, tx.Rollback())
			}
			const others = 10 // to begin, to check that the transaction is open, to read the row and to roll back
			limit := 2*bits.Len(names) + others
			assert.LessOrEqual(t, roundTrips(network, func() { fence(begin(t, db, sql.LevelReadCommitted)) }), limit)
			if early != nil {
				before := network.RoundTrips()
				fence(early)
				assert.LessOrEqual(t, network.RoundTrips()-before, limit)
			}
		})
	}
}

// A writer with this many readers has one row more than a statement covers.
func TestFenceOfMoreRowsThanOneStatementCovers(t *testing.T) {
	t.Parallel()
	pace.Long(t)
	const readers = 1000
	for _, driver := range serverDrivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			name := strings.Repeat("界", 180)
			inspector, _ := store.As[store.Inspector](s.locks.Store())

			err := s.locks.RWLock(name, readers).Write(t.Context(), func(ctx context.Context) error {
				require.NoError(t, s.locks.DoTx(ctx, s.db, "order", appendEvent))

				g, _ := mutex.FromContext(ctx, name)
				tx := begin(t, s.db, sql.LevelReadCommitted)
				require.NoError(t, g.Fence(ctx, tx))
				require.Empty(t, s.unlockedRows(t))
				require.NoError(t, tx.Rollback())

				rows := s.unlockedRows(t)
				require.Len(t, rows, 1+readers)
				slot, err := inspector.Get(ctx, rows[readers/2])
				require.NoError(t, err)
				_, err = s.locks.Store().Release(ctx, []store.Claim{{Name: slot.Name, Owner: slot.Owner}})
				require.NoError(t, err)
				return s.locks.DoTx(ctx, s.db, "order", appendEvent)
			}, unrenewed)
			require.ErrorIs(t, err, mutex.ErrLost)
			require.Equal(t, 1, s.events(t))
		})
	}
}

// begin returns a transaction that ends with the test at the latest.
func begin(t *testing.T, db *sql.DB, level sql.IsolationLevel) *sql.Tx {
	tx, err := db.BeginTx(context.WithoutCancel(t.Context()), &sql.TxOptions{Isolation: level})
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}
