package integration

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/mutex"
)

// replicated is a primary of MySQL or MariaDB and its replica, with a client that follows the primary.
type replicated struct {
	primary, replica *mysqltest.Server
	database         string
	locks            *mutex.Client
}

// startReplicated also creates the table events, and the account "ordinary", which cannot bypass read_only.
func startReplicated(t *testing.T) *replicated {
	r := &replicated{primary: mysqltest.Start(t)}
	r.database = r.primary.Database(t)
	_, err := r.primary.Ask(t.Context(), fmt.Sprintf(
		"CREATE TABLE %[1]s.events (n INT); CREATE USER ordinary; GRANT SELECT ON %[1]s.* TO ordinary", r.database))
	require.NoError(t, err)

	r.replica = r.primary.Replica(t, "")
	r.locks = open(t, mysqltest.URL(r.primary.Address()+","+r.replica.Address(), r.database), leasehold.Config{})
	return r
}

// switchOver loses no commit. The former primary keeps its connections, and replicates the new one.
func (r *replicated) switchOver(t *testing.T) {
	_, err := r.primary.Ask(t.Context(), makeReadOnly)
	require.NoError(t, err)
	require.NoError(t, r.replica.CatchUp(t.Context(), r.primary))
	require.NoError(t, r.replica.Promote(t.Context()))

	r.primary, r.replica = r.replica, r.primary
	require.NoError(t, r.replica.Replicate(t.Context(), r.primary, ""))
}

// requireEvents checks both servers, so that it also notices a commit that only the replica has.
func (r *replicated) requireEvents(t *testing.T, want int) {
	require.NoError(t, r.replica.CatchUp(t.Context(), r.primary))
	for _, server := range []*mysqltest.Server{r.primary, r.replica} {
		count, err := server.Ask(t.Context(), "SELECT COUNT(*) FROM "+r.database+".events")
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(want), count)
	}
}

type sqlFunc = func(context.Context, *sql.Tx) error

// fencedTx runs a function in a transaction, and commits it under a lock.
type fencedTx struct {
	name   string
	run    func(*sql.DB, sqlFunc) error
	manual bool // the caller manages the transaction, so only the fence checks the server, and the connection stays open
}

// fencedTxs returns the ways to fence a transaction. single and several are locks that outlast the calls.
func (r *replicated) fencedTxs(t *testing.T, single, several mutex.Guards) []fencedTx {
	doTx := func(ctx context.Context, name string, options ...mutex.Option) func(*sql.DB, sqlFunc) error {
		return func(db *sql.DB, fn sqlFunc) error { return r.locks.DoTx(ctx, db, name, fn, options...) }
	}

	withInnerLock := func(db *sql.DB, fn sqlFunc) error {
		var inner *mutex.Guard
		err := r.locks.DoTx(t.Context(), db, "order", func(ctx context.Context, tx *sql.Tx) (err error) {
			inner, err = r.locks.Lock(ctx, "item")
			require.NoError(t, err)
			return fn(ctx, tx)
		})
		if inner != nil {
			require.NoError(t, inner.Unlock())
		}
		return err
	}

	fence := func(g *mutex.Guard, wrap func(*sql.Tx) any) func(*sql.DB, sqlFunc) error {
		return func(db *sql.DB, fn sqlFunc) error {
			tx := begin(t, db, sql.LevelDefault)
			defer tx.Rollback()
			require.NoError(t, fn(t.Context(), tx))
			if err := g.Fence(t.Context(), wrap(tx)); err != nil {
				return err
			}
			return tx.Commit()
		}
	}
	plain := func(tx *sql.Tx) any { return tx }
	prepared := func(tx *sql.Tx) any { return preparing{tx} }

	return []fencedTx{
		{name: "DoTx", run: doTx(t.Context(), "order")},
		{name: "DoTx that joins a lock", run: doTx(single.Context(), single[0].Name(), mutex.WithJoin())},
		{name: "DoTx that joins a LockAll", run: doTx(several.Context(), several[0].Name(), mutex.WithJoin())},
		{name: "DoTx under an outer lock", run: doTx(single.Context(), "order")},
		{name: "DoTx with an inner lock", run: withInnerLock},
		{name: "Fence", run: fence(single[0], plain), manual: true},
		{name: "Fence of a LockAll", run: fence(several[0], plain), manual: true},
		{name: "prepared Fence", run: fence(single[0], prepared), manual: true},
		{name: "prepared Fence of a LockAll", run: fence(several[0], prepared), manual: true},
	}
}

// accounts has a user who can bypass read_only, and one who cannot.
var accounts = []struct {
	user   string
	work   sqlFunc
	writes int
}{
	{"admin", appendEvent, 1},
	{"ordinary", countEvents, 0},
}

func (r *replicated) poolOn(t *testing.T, server *mysqltest.Server, user string) *routedPool {
	return newRoutedPool(t, user+"@tcp("+server.Address()+")/"+r.database)
}

// The former primary has a live copy of each row. It would commit the writes of the privileged account, and allows the
// reads of the ordinary one.
func TestNoFencePassesOnAFormerPrimaryThatReplicates(t *testing.T) {
	t.Parallel()
	r := startReplicated(t)
	single := lockAll(t, r.locks, []string{"leader"})
	several := lockAll(t, r.locks, customers(5))
	ways := r.fencedTxs(t, single, several)
	events := 0

	for _, account := range accounts {
		work := func(ctx context.Context, tx *sql.Tx) error {
			require.NoError(t, r.replica.CatchUp(ctx, r.primary)) // the replica gets the rows of all locks
			return account.work(ctx, tx)
		}

		pools := make([]*routedPool, len(ways))
		for i, way := range ways {
			pools[i] = r.poolOn(t, r.primary, account.user)
			require.NoError(t, way.run(pools[i].DB, work), way.name)
			events += account.writes
		}

		r.switchOver(t)
		for i, way := range ways {
			t.Log(account.user, way.name)
			pool := pools[i]
			pool.moveTo(r.primary.Address())

			if way.manual {
				requireReadOnly(t, way.run(pool.DB, work))
				require.Equal(t, 1, pool.Stats().Idle)
				pool.SetMaxIdleConns(0)
			} else {
				requireReadOnly(t, way.run(pool.DB, notCalled(t)))
			}
			require.Zero(t, pool.Stats().OpenConnections)

			require.NoError(t, way.run(pool.DB, work))
			events += account.writes
		}

		// If a failed fence had left a row locked, the replica could not apply the releases.
		r.requireEvents(t, events)
	}

	assert.NoError(t, single.Unlock(), "the failures do not cost the lock")
	assert.NoError(t, several.Unlock())
}

// The client knows only the primary, so the replica can change its role without disturbing the locks.
func TestServerChangesItsRoleDuringATransaction(t *testing.T) {
	t.Parallel()
	r := startReplicated(t)
	r.locks = open(t, mysqltest.URL(r.primary.Address(), r.database), leasehold.Config{})
	setRole := func(t *testing.T, statement string) {
		_, err := r.replica.Ask(t.Context(), statement)
		require.NoError(t, err)
	}

	t.Run("it is demoted", func(t *testing.T) {
		single := lockAll(t, r.locks, []string{"leader"})
		several := lockAll(t, r.locks, customers(5))
		for _, account := range accounts {
			work := func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, r.replica.CatchUp(ctx, r.primary)) // the replica gets the rows of all locks
				err := account.work(ctx, tx)
				setRole(t, makeReadOnly)
				return err
			}

			for _, way := range r.fencedTxs(t, single, several) {
				t.Log(account.user, way.name)
				setRole(t, makeWritable)
				pool := r.poolOn(t, r.replica, account.user)

				err := way.run(pool.DB, work)
				requireReadOnly(t, err)
				require.ErrorContains(t, err, "guard: fence")
				require.Equal(t, way.manual, pool.Stats().OpenConnections > 0)
			}
		}
		r.requireEvents(t, 0)
	})

	t.Run("it lags, and is promoted", func(t *testing.T) {
		setRole(t, makeReadOnly)
		resume, err := r.replica.Stall(t.Context())
		require.NoError(t, err)
		require.NoError(t, r.locks.DoTx(t.Context(), r.poolOn(t, r.primary, "admin").DB, "invoice", appendEvent))

		// The function would see no event, and its fence would then find the row on a writable server.
		err = r.locks.DoTx(t.Context(), r.poolOn(t, r.replica, "admin").DB, "invoice", func(ctx context.Context, tx *sql.Tx) error {
			require.NoError(t, countEvents(ctx, tx))
			require.NoError(t, resume())
			require.NoError(t, r.replica.CatchUp(ctx, r.primary))
			setRole(t, makeWritable)
			return appendEvent(ctx, tx)
		})
		requireReadOnly(t, err)

		require.NoError(t, resume())
		r.requireEvents(t, 1)
	})
}
