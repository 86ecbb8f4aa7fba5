package mssql_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/lease"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

// The tests in this file check what the README of the .NET package promises against package lease.

const leaseDuration = 30 * time.Second

// ported returns a lease with the owner IDs of the .NET package.
func ported(t *testing.T, st store.Store, name, owner string) *lease.Lease {
	t.Helper()
	l, err := lease.New(st, name, owner, leaseDuration, lease.WithExactOwner())
	require.NoError(t, err)
	return l
}

// onDotNetTable runs f with two owners of the lease "job", in a table that the .NET package has created.
func onDotNetTable(t *testing.T, name string, f func(t *testing.T, sim *mssqlsim.Server, st *mssql.Store, a, b *lease.Lease)) {
	t.Helper()
	bubble(t, name, func(t *testing.T) {
		sim := server(t)
		exec(t, database(t, sim), dotnetTable)
		st := ready(t, sim)
		f(t, sim, st, ported(t, st, "job", "a"), ported(t, st, "job", "b"))
	})
}

func TestPortedLeaseOwnership(t *testing.T) {
	t.Parallel()
	onDotNetTable(t, "each name has one row, and there is no queue", func(t *testing.T, _ *mssqlsim.Server, st *mssql.Store, a, b *lease.Lease) {
		ctx := t.Context()
		require.NoError(t, a.TryAcquire(ctx))
		require.ErrorIs(t, b.TryAcquire(ctx), store.ErrHeld)
		require.NoError(t, ported(t, st, "other job", "b").TryAcquire(ctx))
		require.NoError(t, a.TryRelease(ctx))
		_, err := st.Get(ctx, "job")
		require.ErrorIs(t, err, store.ErrNotFound)
		require.NoError(t, a.TryAcquire(ctx), "b has asked first, but has no next-waiter row")
	})
	onDotNetTable(t, "a stale owner cannot touch its successor's row", func(t *testing.T, sim *mssqlsim.Server, _ *mssql.Store, a, b *lease.Lease) {
		ctx := t.Context()
		for _, stale := range []func(context.Context) error{a.TryRenew, a.TryRelease} {
			require.NoError(t, a.TryAcquire(ctx))
			sim.Node.Step(leaseDuration - time.Second)
			require.ErrorIs(t, b.TryAcquire(ctx), store.ErrHeld)
			sim.Node.Step(time.Second)
			require.NoError(t, b.TryAcquire(ctx), "only the server's clock decides")
			require.ErrorIs(t, stale(ctx), store.ErrLost)
			require.NoError(t, b.TryRelease(ctx))
		}
	})
	onDotNetTable(t, "an expired or deleted row is not renewed", func(t *testing.T, sim *mssqlsim.Server, _ *mssql.Store, a, _ *lease.Lease) {
		require.NoError(t, a.TryAcquire(t.Context()))
		sim.Node.Step(leaseDuration)
		require.ErrorIs(t, a.TryRenew(t.Context()), store.ErrLost)
		require.NoError(t, a.TryAcquire(t.Context()))
		exec(t, database(t, sim), "DELETE FROM lease.Leases WHERE LeaseName = @p1", "job")
		require.ErrorIs(t, a.TryRenew(t.Context()), store.ErrLost)
	})
	onDotNetTable(t, "one of many gets an expired lease", func(t *testing.T, _ *mssqlsim.Server, st *mssql.Store, a, _ *lease.Lease) {
		require.NoError(t, a.TryAcquire(t.Context()))
		time.Sleep(leaseDuration)
		var racers sync.WaitGroup
		var winners atomic.Int64
		for i := range 8 {
			l := ported(t, st, "job", fmt.Sprint("racer ", i))
			racers.Go(func() {
				if l.TryAcquire(t.Context()) == nil {
					winners.Add(1)
				}
			})
		}
		racers.Wait()
		require.EqualValues(t, 1, winners.Load())
	})
	onDotNetTable(t, "it survives a lost connection and a restart", func(t *testing.T, sim *mssqlsim.Server, _ *mssql.Store, a, b *lease.Lease) {
		require.NoError(t, a.TryAcquire(t.Context()))
		time.Sleep(10 * time.Second)
		sim.Disconnect(tds.RST)
		require.NoError(t, a.TryRenew(t.Context()))
		require.NoError(t, ported(t, ready(t, sim), "job", "a").TryAcquire(t.Context()))
		require.ErrorIs(t, b.TryAcquire(t.Context()), store.ErrHeld)
	})
}

func TestPortedLeaseCalls(t *testing.T) {
	t.Parallel()
	onDotNetTable(t, "one round trip each, and none in between", func(t *testing.T, sim *mssqlsim.Server, st *mssql.Store, a, _ *lease.Lease) {
		mssql.StopSweeps(st) // A sweep has requests of its own.
		require.Zero(t, a.ExpiresAt())
		sim.Node.Step(time.Hour)
		for _, try := range []func(context.Context) error{a.TryAcquire, a.TryRenew, a.TryAcquire} {
			assert.Equal(t, 1, requests(sim, func() { require.NoError(t, try(t.Context())) }))
			assert.WithinDuration(t, time.Now().Add(time.Hour+leaseDuration), a.ExpiresAt(), time.Second)
			assert.Zero(t, requests(sim, func() { time.Sleep(20 * time.Second) }))
			row, err := st.Get(t.Context(), a.Name())
			require.NoError(t, err)
			assert.Equal(t, "a", row.Owner)
			assert.Equal(t, row.Expires, a.ExpiresAt())
		}
		assert.Equal(t, 1, requests(sim, func() { require.NoError(t, a.TryRelease(t.Context())) }))
	})
	onDotNetTable(t, "an acquisition sweeps abandoned rows", func(t *testing.T, _ *mssqlsim.Server, st *mssql.Store, a, _ *lease.Lease) {
		require.NoError(t, ported(t, st, "abandoned", "crashed").TryAcquire(t.Context()))
		time.Sleep(time.Hour)
		require.NoError(t, a.TryAcquire(t.Context()))
		mssql.Settle(st)
		_, err := st.Get(t.Context(), "abandoned")
		require.ErrorIs(t, err, store.ErrNotFound)
	})
	bubble(t, "a custom table from a script needs only four permissions", func(t *testing.T) {
		sim, cfg := server(t), mssql.Config{Schema: "ops", Table: "Locks"}
		script, err := mssql.Schema(cfg)
		require.NoError(t, err)
		sim.Node.AddOwner(mssqlsim.User, mssqlsim.Password)
		sim.Node.AddUser("app", "Pass-w0rd")
		for _, statement := range []string{script, script, "GRANT SELECT, INSERT, UPDATE, DELETE ON [ops].[Locks] TO [app]"} {
			exec(t, database(t, sim), statement)
		}
		st, err := mssql.OpenSim(sim.DSNFor("app", "Pass-w0rd"), cfg)
		require.NoError(t, err)
		defer st.Close()
		l := ported(t, st, "job", "a")
		for _, call := range []func(context.Context) error{st.EnsureSchema, l.TryAcquire, l.TryRenew, l.TryRelease} {
			require.NoError(t, call(t.Context()))
		}
	})
}

func TestPortedLeaseWithReplicas(t *testing.T) {
	t.Parallel()
	bubble(t, "a confirmed lease survives a failover, and the next renewal continues it", func(t *testing.T) {
		g, st := confirming(t)
		g.SetLag("b", 2*time.Second)
		a := ported(t, st, "job", "a")
		require.NoError(t, a.TryAcquire(t.Context()))
		require.NoError(t, g.ForceFailover("b"))
		require.NoError(t, g.Rejoin("a"))
		require.NoError(t, a.TryRenew(t.Context()))
		require.ErrorIs(t, ported(t, st, "job", "b").TryAcquire(t.Context()), store.ErrHeld)
	})
	for timeout, want := range map[time.Duration]error{time.Second: context.DeadlineExceeded, time.Minute: mutex.ErrNotConfirmed} {
		bubble(t, fmt.Sprint("an unconfirmed grant is released, with a timeout of ", timeout), func(t *testing.T) {
			g, st := confirming(t)
			g.Suspend("b")
			a := ported(t, st, "job", "a")
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			err := a.TryAcquire(ctx)
			require.ErrorIs(t, err, want)
			require.ErrorIs(t, err, store.ErrUnavailable)
			require.NotErrorIs(t, err, store.ErrUnclear)
			require.Zero(t, a.ExpiresAt())
			_, err = st.Get(t.Context(), "job")
			require.ErrorIs(t, err, store.ErrNotFound)
			g.Resume("b")
			require.NoError(t, a.TryAcquire(t.Context()))
		})
	}
}
