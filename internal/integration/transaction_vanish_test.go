package integration

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// afterFence is a wrapper that calls a function in the transaction after each fence.
type afterFence struct {
	store.Store
	call func(tx *sql.Tx, name string)
}

func (a *afterFence) Unwrap() store.Store { return a.Store }

func (a *afterFence) Fence(ctx context.Context, tx any, grant store.Lease) error {
	fencer, _ := store.As[store.Fencer](a.Store)
	err := fencer.Fence(ctx, tx, grant)
	a.call(tx.(*sql.Tx), grant.Name)
	return err
}

func (s *service) withAfterFence(t *testing.T, call func(tx *sql.Tx, name string)) *mutex.Client {
	locks, err := mutex.New(&afterFence{Store: s.locks.Store(), call: call}, mutex.Config{TTL: time.Hour})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, locks.Close(context.Background())) })
	return locks
}

func TestDoTxLimitsTheIdleTimeOnMySQLOnlyForALockThatOutlastsIt(t *testing.T) {
	t.Parallel()
	const own = 7200
	s := startService(t, "mysql")
	db := s.connect(t, withParameters(s.dsn, "wait_timeout=7200"))
	db.SetMaxOpenConns(1)

	var limit int
	locks := s.withAfterFence(t, func(tx *sql.Tx, _ string) {
		require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT @@wait_timeout").Scan(&limit))
	})
	session := func() (id, timeout int) {
		var saved sql.NullString
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT CONNECTION_ID(), @@wait_timeout, @leasehold_wait").Scan(&id, &timeout, &saved))
		assert.False(t, saved.Valid)
		return id, timeout
	}
	connection, _ := session()
	check := func(what string, want int, wantErr, err error) {
		require.ErrorIs(t, err, wantErr, what)
		assert.Equal(t, want, limit, what)
		id, timeout := session()
		assert.Equal(t, connection, id, what)
		assert.Equal(t, own, timeout, what)
		limit = 0
	}

	leader, err := locks.Lock(t.Context(), "leader", mutex.WithTTL(20*time.Minute))
	require.NoError(t, err)
	defer leader.Unlock()
	ctx := leader.Context()

	check("no other lock", own, nil, locks.DoTx(t.Context(), db, "order", appendEvent))
	check("an outer lock", 1200, nil, locks.DoTx(ctx, db, "order", appendEvent))
	check("a short TTL", 30, nil, locks.DoTx(ctx, db, "order", appendEvent, mutex.WithTTL(25*time.Second)))
	check("a joined lock", 1200, nil, locks.DoTx(ctx, db, "leader", appendEvent, mutex.WithJoin()))

	all, err := locks.LockAll(ctx, []string{"account", "leader"}, mutex.WithJoin(), mutex.WithoutCancel())
	require.NoError(t, err)
	check("a LockAll that has joined a lock", 1200, nil, all[0].DoTx(db, appendEvent))
	require.NoError(t, all.Unlock())

	var inner *mutex.Guard
	check("an inner lock", 600, nil, locks.DoTx(t.Context(), db, "order", func(ctx context.Context, _ *sql.Tx) (err error) {
		inner, err = locks.Lock(ctx, "account", mutex.WithTTL(10*time.Minute))
		return err
	}))
	require.NoError(t, inner.Unlock())

	failure := errors.New("no funds")
	check("an error", 0, failure, locks.DoTx(ctx, db, "order", func(context.Context, *sql.Tx) error { return failure }))

	s.takeAway(t, leader)
	check("a failed fence", 1200, mutex.ErrLost, locks.DoTx(ctx, db, "order", appendEvent))
}

func TestDoTxKeepsAShorterIdleLimitOnMySQL(t *testing.T) {
	t.Parallel()
	s := startService(t, "mysql")
	var limit int
	locks := s.withAfterFence(t, func(tx *sql.Tx, _ string) {
		require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT @@wait_timeout").Scan(&limit))
	})

	db := s.connect(t, withParameters(s.dsn, "wait_timeout=100"))
	require.NoError(t, locks.Do(t.Context(), "leader", func(ctx context.Context) error { return locks.DoTx(ctx, db, "order", appendEvent) }))
	assert.Equal(t, 100, limit)
}

// The leader stops between its fence and its commit, and its network fails. The DSNs have no timeout.
func TestLeaderThatVanishesAfterItsFenceGetsASuccessor(t *testing.T) {
	t.Parallel()
	pace.Long(t) // it waits for the server's timeout
	for _, driver := range []string{"pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := startService(t, driver)
			network, dsn := behindProxy(t, s.address, s.dsn)
			remote := &service{locks: open(t, dsn, leasehold.Config{})}

			locks := remote.withAfterFence(t, func(_ *sql.Tx, name string) {
				if name != "scheduler" { // that is the last fence
					return
				}
				release := network.Hold()
				defer release()
				assert.NoError(t, s.locks.DoTx(t.Context(), s.db, "scheduler", appendEvent, mutex.WithWait(3*time.Minute)), "the successor")
			})

			db := s.connect(t, dsn)
			leader, err := locks.Lock(t.Context(), "scheduler", mutex.WithTTL(25*time.Second))
			require.NoError(t, err)
			defer leader.Unlock()
			require.Error(t, locks.DoTx(leader.Context(), db, "order", appendEvent))
			require.Equal(t, 1, s.events(t))
		})
	}
}
