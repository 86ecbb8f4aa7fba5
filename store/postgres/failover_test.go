package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func client(t *testing.T, s *postgres.Store) *mutex.Client {
	t.Helper()
	c, err := mutex.New(s, mutex.Config{TTL: 5 * time.Second, Renew: 500 * time.Millisecond, Margin: 2 * time.Second})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.WithoutCancel(t.Context())) })
	return c
}

// TestFailover promotes a standby while the old primary still serves its clients.
func TestFailover(t *testing.T) {
	t.Parallel()
	a := pgtest.Start(t)
	b := a.Standby(t, "b", "")
	confirmed := open(t, a.DSN(), postgres.Config{Replicas: []string{a.DSN(), b.DSN()}})
	require.NoError(t, confirmed.EnsureSchema(t.Context()))
	plain := open(t, a.DSN(), postgres.Config{})
	_, err := plain.Acquire(t.Context(), claim("shared", time.Hour))
	require.NoError(t, err)

	l, err := confirmed.Acquire(t.Context(), claim("job", time.Minute))
	require.NoError(t, err)
	var until []time.Time
	require.Eventually(t, func() bool { // at first the standby has neither the table nor the row
		until, err = confirmed.Confirm(t.Context(), []store.Lease{l, {Name: "job", Owner: "somebody/else"}})
		return err == nil && until[0].Equal(l.Expires)
	}, time.Minute, 10*time.Millisecond)
	assert.Zero(t, until[1])
	assert.Regexp(t, "all replicas confirm|replication lags", confirmed.Diagnose(t.Context())) // a busy machine can lag
	for _, replicas := range [][]string{{a.DSN(), a.DSN()}, {a.DSN()}} {
		_, err = open(t, a.DSN(), postgres.Config{Replicas: replicas}).Confirm(t.Context(), []store.Lease{l})
		require.ErrorIs(t, err, store.ErrMisconfigured, "the standby was not asked")
	}

	t.Run("Diagnose warns of a standby that is not named", func(t *testing.T) {
		f := finding(t, plain, "replicas")
		assert.Contains(t, f.Remedy, "--replica")
		assert.False(t, f.Problem)
	})

	t.Run("Diagnose warns of a synchronous standby only if commits do not wait for it", func(t *testing.T) {
		require.NoError(t, a.Set("synchronous_standby_names", "b"))
		defer func() { require.NoError(t, a.Set("synchronous_standby_names", "")) }()
		require.Eventually(t, func() bool {
			state, err := a.Ask(t.Context(), "SELECT sync_state FROM pg_stat_replication")
			return err == nil && state == "sync"
		}, time.Minute, 10*time.Millisecond)
		for _, f := range plain.Diagnose(t.Context()) {
			assert.NotContains(t, f.Remedy, "--replica")
		}
		local := open(t, a.DSN("synchronous_commit=local"), postgres.Config{})
		assert.Contains(t, finding(t, local, "replicas").Remedy, "--replica")
	})

	t.Run("settings for the primary do not keep a standby from confirming", func(t *testing.T) {
		for _, setting := range []string{"target_session_attrs=read-write", "default_transaction_isolation=serializable"} {
			s := open(t, a.DSN(), postgres.Config{Replicas: []string{a.DSN(setting), b.DSN(setting)}})
			until, err := s.Confirm(t.Context(), []store.Lease{l})
			require.NoError(t, err, setting)
			assert.Equal(t, l.Expires, until[0], setting)
		}
	})

	t.Run("the old primary still serves its clients", func(t *testing.T) {
		careful, err := client(t, confirmed).Lock(t.Context(), "confirmed")
		require.NoError(t, err)
		defer careful.Unlock() // or Close would wait for the holders
		require.NoError(t, b.Promote())
		trusting, err := client(t, plain).Lock(t.Context(), "not confirmed")
		require.NoError(t, err, "the old primary does not know of the failover")
		defer trusting.Unlock()
		after := client(t, open(t, b.DSN(), postgres.Config{}))

		_, err = after.TryLock(t.Context(), "shared")
		require.ErrorIs(t, err, mutex.ErrHeld, "the new primary has the replicated lease")
		second, err := after.Lock(t.Context(), "not confirmed")
		require.NoError(t, err)
		defer second.Unlock()
		assert.NoError(t, trusting.Err(), "without confirmation a failover can lose a lock, so there are two holders")

		successor, err := after.Lock(t.Context(), "confirmed")
		require.NoError(t, err)
		defer successor.Unlock()
		assert.ErrorIs(t, careful.Err(), mutex.ErrLost, "with confirmation the old holder has stopped in time")
	})
}
