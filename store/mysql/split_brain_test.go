package mysql_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

func TestNodeOutsideItsCluster(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	leftover := []string{"--plugin-load-add=group_replication.so", "--group-replication-start-on-boot=OFF",
		"--group-replication-group-name=8a94f357-aab4-11df-86ab-c80aa9429562"}
	if mysqltest.MariaDB() {
		leftover = []string{"--wsrep-on=OFF", "--wsrep-cluster-address=gcomm://"}
	}
	h := homeOn(t, mysqltest.Start(t, leftover...))
	down := h.link()
	down.Refuse()
	several := mysqltest.URL(h.server.Address()+","+down.Address(), h.database)

	for _, address := range []string{several, h.url() + "&require-cluster=true"} {
		_, err := h.openAt(address, mysql.Config{}).Acquire(t.Context(), claim("job"))
		require.ErrorIs(t, err, store.ErrUnavailable)
		require.ErrorContains(t, err, "runs outside it")
	}
	require.True(t, finding(t, h.openAt(several, mysql.Config{}), "host "+h.server.Address()).Problem)

	h.grant(h.openAt(several+"&require-cluster=false", mysql.Config{}), "the user vouches for the node")
	h.grant(h.open(), "a retired node keeps working")
	warning := finding(t, h.open(), "membership")
	require.Contains(t, warning.Remedy, "rejoin")
	require.False(t, warning.Problem)

	h.ask("SET GLOBAL read_only = ON")
	reader := h.openAt(h.url()+"&require-cluster=true&allow-replica=true", mysql.Config{})
	_, err := reader.Get(t.Context(), "a retired node keeps working")
	require.NoError(t, err)
	h.ask("SET GLOBAL read_only = OFF")
	_, err = reader.Acquire(t.Context(), claim("job"))
	require.ErrorContains(t, err, "runs outside it", "the connection was accepted only because the node was read-only")
}

func TestOldPrimaryRestartsWritable(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	old, next := h.server, h.server.Replica(t, "")
	require.NoError(t, next.CatchUp(t.Context(), old))
	address := mysqltest.URL(old.Address()+","+next.Address(), h.database)
	require.NoError(t, old.Kill())
	require.NoError(t, next.Promote(t.Context()))
	holder := h.openAt(address, mysql.Config{})
	held, _ := h.grant(holder, "job")
	require.NoError(t, old.Up())

	fresh := h.openAt(address, mysql.Config{})
	_, err := fresh.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.ErrorContains(t, err, "split brain: "+old.Address()+" and "+next.Address())
	holder.CloseIdleConnections()
	require.NoError(t, one(holder.Renew(t.Context(), []store.Claim{held})), "a new connection leads to the same host")

	h.ask("SET GLOBAL read_only = ON")
	_, err = fresh.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrHeld, "the store has recovered by itself")
}

func TestSemisynchronousPrimaryWithALockedTableIsStillOneSideOfASplitBrain(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	old, promoted := h.server, h.server.Replica(t, "")
	require.NoError(t, promoted.CatchUp(t.Context(), old))
	require.NoError(t, promoted.Promote(t.Context()))
	h.grant(h.openAt(h.url(), mysql.Config{}), "job")
	if mysqltest.MariaDB() {
		h.ask("SET GLOBAL rpl_semi_sync_master_timeout = 1, GLOBAL rpl_semi_sync_master_enabled = ON")
	} else {
		h.ask("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'; " +
			"SET GLOBAL rpl_semi_sync_source_timeout = 1, GLOBAL rpl_semi_sync_source_enabled = ON")
	}
	h.hold("LOCK TABLES leasehold_leases_tokens READ")

	fresh := h.openAt(mysqltest.URL(old.Address()+","+promoted.Address(), h.database), mysql.Config{})
	_, err := fresh.Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.ErrorContains(t, err, "split brain")
}
