package postgres_test

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// conflictSQL fails every test commit at SERIALIZABLE, as the concurrent tests of other processes do by chance.
const conflictSQL = `CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END';
CREATE TRIGGER conflict AFTER DELETE ON leasehold.leases FOR EACH ROW
WHEN (OLD.owner = 'probe' AND current_setting('transaction_isolation') = 'serializable')
EXECUTE FUNCTION conflict()`

// The old primary still has an asynchronous follower, so only a test commit shows that it has lost its quorum.
func TestReadBeforeALockFindsThePrimaryThatCommits(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t)
	ready(t, old.DSN(), postgres.Config{})
	exec(t, old.DSN(), conflictSQL)
	next := old.Standby(t, "next", "")
	old.Standby(t, "reports", "")
	require.NoError(t, old.Set("synchronous_standby_names", "next"))
	require.NoError(t, next.Promote())

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dsn := withHosts(old.Address(), next.Address())
	newProcess := func(dsn string) *mutex.Client {
		locks, err := mutex.New(open(t, dsn, postgres.Config{}), mutex.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { _ = locks.Close(context.WithoutCancel(ctx)) })
		return locks
	}

	_, err := open(t, dsn, postgres.Config{}).Get(ctx, "deploy")
	require.ErrorContains(t, err, "a program that only reads cannot test")

	direct := newProcess(next.DSN())
	g, err := direct.Lock(ctx, "deploy")
	require.NoError(t, err)
	handle, err := direct.Detach(g, time.Hour)
	require.NoError(t, err)

	unlock := func(g *mutex.Guard, err error) error {
		if err != nil {
			return err
		}
		return g.Unlock()
	}
	work := func(context.Context) error { return nil }
	lister := open(t, dsn, postgres.Config{})

	var calls sync.WaitGroup
	defer calls.Wait()

	serializable := open(t, with(dsn, "default_transaction_isolation", "serializable"), postgres.Config{})
	calls.Go(func() { assert.NoError(t, acquire(t, serializable), "a conflict is no proof of a commit") })

	for name, first := range map[string]func(*mutex.Client) error{
		"a slot":   func(c *mutex.Client) error { return unlock(c.Counted("exports", 3).Lock(ctx)) },
		"a reader": func(c *mutex.Client) error { return c.RWLock("prices", 3).Read(ctx, work) },
		"a writer": func(c *mutex.Client) error { return c.RWLock("stock", 3).Write(ctx, work) },
		"Borrow":   func(c *mutex.Client) error { return unlock(c.Borrow(ctx, handle, mutex.WithWait(0))) },
		"Resume":   func(c *mutex.Client) error { return c.Resume(ctx, "nightly") },
		"List": func(*mutex.Client) (failure error) {
			for _, err := range lister.List(call.BeforeWrite(ctx), "") {
				failure = cmp.Or(failure, err)
			}
			return failure
		},
	} {
		locks := newProcess(dsn)
		calls.Go(func() { assert.NoError(t, first(locks), name) })
	}
}
