package mssql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// confirming starts an asynchronous group of two, with a store that both must confirm.
func confirming(t *testing.T) (*mssqlsim.Group, *mssql.Store) {
	t.Helper()
	g := simulatedGroup(t, mssqlsim.GroupOptions{Nodes: []mssqlsim.NodeOptions{
		{Name: "a", Mode: mssqlsim.Asynchronous}, {Name: "b", Mode: mssqlsim.Asynchronous}}})
	st, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.NodeDSN("a"), g.NodeDSN("b")}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	require.NoError(t, st.EnsureSchema(t.Context()))
	require.NoError(t, g.WaitApplied(t.Context(), "b"))
	return g, st
}

// confirmOne returns the expiry that the replicas confirm for one lease.
func confirmOne(t *testing.T, st *mssql.Store, l store.Lease) (time.Time, error) {
	t.Helper()
	confirmed, err := st.Confirm(t.Context(), []store.Lease{l})
	require.Len(t, confirmed, 1)
	return confirmed[0], err
}

func TestConfirmFollowsTheStateOfTheSecondary(t *testing.T) {
	t.Parallel()
	bubble(t, "a secondary that is suspended, and resumed", func(t *testing.T) {
		g, st := confirming(t)
		g.Suspend("b")
		lease := grant(t, st, claim("job", time.Minute))
		confirmed, err := confirmOne(t, st, lease)
		require.NoError(t, err)
		assert.Zero(t, confirmed, "only the primary has the lease")
		g.Resume("b")
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		confirmed, err = confirmOne(t, st, lease)
		require.NoError(t, err)
		assert.Equal(t, lease.Expires, confirmed)
	})

	bubble(t, "one renewal has reached the secondary, and another one has not", func(t *testing.T) {
		g, st := confirming(t)
		c := claim("job", time.Minute)
		first := grant(t, st, c)
		g.Node("a").Node.Step(10 * time.Second)
		require.NoError(t, renew(t, st, c).Err)
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		confirmed, err := confirmOne(t, st, first)
		require.NoError(t, err)
		assert.True(t, confirmed.After(first.Expires), "a later expiry counts")
		g.Suspend("b")
		g.Node("a").Node.Step(10 * time.Second)
		newest := renew(t, st, c)
		require.NoError(t, newest.Err)
		again, err := confirmOne(t, st, newest.Lease)
		require.NoError(t, err)
		assert.Equal(t, confirmed, again, "only the renewal that the secondary has is confirmed")
	})

	bubble(t, "a node cannot be read, is down, or was removed", func(t *testing.T) {
		g, st := confirming(t)
		lease := grant(t, st, claim("job", time.Minute))
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		g.Down("b")
		confirmed, err := confirmOne(t, st, lease)
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.ErrorContains(t, err, "replica 192.0.2.1")
		assert.Zero(t, confirmed)
		g.Up("b")
		require.Eventually(t, func() bool { confirmed, _ := confirmOne(t, st, lease); return confirmed.Equal(lease.Expires) }, 5*time.Second, 10*time.Millisecond)
		g.Node("b").Node.SetState(engine.Unreadable)
		confirmed, err = confirmOne(t, st, lease)
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.Contains(t, numbers(err), int32(976))
		assert.Zero(t, confirmed)
	})
}

func TestConfirmIsNotMisledByASecondPrimary(t *testing.T) {
	t.Parallel()
	bubble(t, "after a split, leases that only the old primary has are not confirmed", func(t *testing.T) {
		g, _ := confirming(t)
		old, err := mssql.OpenSim(g.NodeDSN("a"), mssql.Config{Replicas: []string{g.NodeDSN("a"), g.NodeDSN("b")}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, old.Close()) })
		_, err = old.Get(t.Context(), "x") // connected to a, even if a loses its role
		require.ErrorIs(t, err, store.ErrNotFound)
		require.NoError(t, g.SplitFailover("b"))
		lease := grant(t, old, claim("job", time.Minute))
		confirmed, err := confirmOne(t, old, lease)
		assert.Zero(t, confirmed)
		require.ErrorIs(t, err, store.ErrUnavailable, "both nodes are writable")
		fresh, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.NodeDSN("a"), g.NodeDSN("b")}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, fresh.Close()) })
		other := grant(t, fresh, claim("job", time.Minute)) // through the listener, at b; st is still connected to a
		assert.NotEqual(t, lease.Owner, other.Owner)
		confirmed, err = confirmOne(t, old, lease)
		require.Error(t, err)
		assert.Zero(t, confirmed)
		g.EndSplit()
		require.NoError(t, g.Rejoin("a"))
		require.NoError(t, g.WaitApplied(t.Context(), "a"))
		confirmed, err = confirmOne(t, fresh, lease)
		require.NoError(t, err)
		assert.Zero(t, confirmed, "thrown away")
		confirmed, err = confirmOne(t, fresh, other)
		require.NoError(t, err)
		assert.Equal(t, other.Expires, confirmed)
	})

	bubble(t, "a secondary that redirects its clients to the primary confirms nothing", func(t *testing.T) {
		g := simulatedGroup(t, mssqlsim.GroupOptions{RouteWrites: true, Nodes: []mssqlsim.NodeOptions{
			{Name: "a", Mode: mssqlsim.Asynchronous}, {Name: "b", Mode: mssqlsim.Asynchronous}, {Name: "c", Mode: mssqlsim.Asynchronous}}})
		const readOnly = "ApplicationIntent=ReadOnly"
		on := func(a, b string) *mssql.Store {
			st, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{a, b, g.NodeDSN("c", readOnly)}})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, st.Close()) })
			return st
		}
		st := on(g.NodeDSN("a"), g.NodeDSN("b"))
		require.NoError(t, st.EnsureSchema(t.Context()))
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		g.Suspend("b")
		lease := grant(t, st, claim("job", time.Minute))
		require.NoError(t, g.WaitApplied(t.Context(), "c"))
		confirmed, err := confirmOne(t, st, lease)
		assert.Zero(t, confirmed, "b does not have the lease")
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.ErrorContains(t, err, readOnly, "the error says what to do")

		st = on(g.NodeDSN("a", readOnly), g.NodeDSN("b", readOnly))
		confirmed, err = confirmOne(t, st, lease)
		require.NoError(t, err)
		assert.Zero(t, confirmed)
		g.Resume("b")
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		confirmed, err = confirmOne(t, st, lease)
		require.NoError(t, err)
		assert.Equal(t, lease.Expires, confirmed)
		require.NoError(t, g.ForceFailover("b"))
		require.NoError(t, g.Rejoin("a"))
		g.Resume("c")
		require.Eventually(t, func() bool { // connections from before the failover are dead
			confirmed, err := confirmOne(t, st, lease)
			return err == nil && confirmed.Equal(lease.Expires)
		}, 5*time.Second, 10*time.Millisecond, "each node responds in its new role")
	})
}

// The simulator routes read intent only at the listener, so the listener stands in for a primary that does so itself.
func TestReadOnlyRoutingIsNamedWithItsRemedy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, direct := confirming(t)
		lease := grant(t, direct, claim("job", time.Minute))
		require.NoError(t, g.WaitApplied(t.Context(), "b"))
		open := func(parameters ...string) *mssql.Store {
			st, err := mssql.OpenSim(g.DSN(), mssql.Config{Replicas: []string{g.DSN(parameters...), g.NodeDSN("b", parameters...)}})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, st.Close()) })
			return st
		}
		const remedy = `read-only routing .* omit ApplicationIntent .* SECONDARY_ROLE \(ALLOW_CONNECTIONS = ALL\)`

		routed := open("ApplicationIntent=ReadOnly")
		confirmed, err := confirmOne(t, routed, lease)
		assert.Zero(t, confirmed)
		require.ErrorIs(t, err, store.ErrMisconfigured)
		assert.Regexp(t, `lead to the same server \(b\): .*`+remedy, err.Error())
		assert.Regexp(t, `it is the same server as .*`+remedy, fmt.Sprint(routed.DiagnoseReadOnly(t.Context())))

		confirmed, err = confirmOne(t, open(), lease)
		require.NoError(t, err, "the remedy works")
		assert.Equal(t, lease.Expires, confirmed)
	})
}

func TestLockWaitsForConfirmation(t *testing.T) {
	t.Parallel()
	bubble(t, "a Lock waits for the secondary, and a failover keeps what it has confirmed", func(t *testing.T) {
		g, st := confirming(t)
		locks := client(t, st, mutex.Config{TTL: 5 * time.Second})
		const lag = 300 * time.Millisecond
		g.SetLag("b", lag)
		began := time.Now()
		guard, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		assert.GreaterOrEqual(t, time.Since(began), lag-50*time.Millisecond)
		require.NoError(t, g.ForceFailover("b"))
		_, err = locks.TryLock(t.Context(), "job")
		for ; errors.Is(err, mutex.ErrUnavailable); _, err = locks.TryLock(t.Context(), "job") {
			<-time.After(20 * time.Millisecond)
		}
		assert.ErrorIs(t, err, mutex.ErrHeld)
		another, err := mssql.OpenSim(g.DSN(), mssql.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, another.Close()) })
		_, err = another.Acquire(t.Context(), claim("job", time.Second))
		assert.ErrorIs(t, err, store.ErrHeld, "the new primary has the lease")
		require.NoError(t, g.Rejoin("a"))
		<-time.After(4 * time.Second) // renewed and confirmed on the new primary
		require.NoError(t, guard.Err())
		require.NoError(t, guard.Unlock())
	})

	bubble(t, "a Lock that is not confirmed leaves nothing", func(t *testing.T) {
		g, st := confirming(t)
		locks := client(t, st, mutex.Config{TTL: 5 * time.Second, ConfirmTimeout: 300 * time.Millisecond})
		g.Suspend("b")
		_, err := locks.TryLock(t.Context(), "job")
		require.ErrorIs(t, err, mutex.ErrNotConfirmed)
		require.ErrorIs(t, err, mutex.ErrUnavailable)
		gone(t, st, "job")
	})
}

func TestConfirmDoesNotWaitForTheFenceOfAnotherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := server(t)
		sim.Node.SetScanSmallTables(true)
		st, db := ready(t, sim), database(t, sim)
		held, tx := grant(t, st, claim("held", time.Hour)), begin(t, db, sql.LevelReadCommitted)
		require.NoError(t, st.Fence(t.Context(), tx, grant(t, st, claim("fenced", time.Hour))))
		confirmer, err := mssql.OpenSim(sim.DSN(), mssql.Config{Replicas: []string{sim.DSN()}})
		require.NoError(t, err)
		defer confirmer.Close()
		_, err = confirmer.Confirm(t.Context(), []store.Lease{held})
		assert.ErrorContains(t, err, "none of the replicas is a secondary", "the node must have responded")
		require.NoError(t, tx.Rollback())
	})
}
