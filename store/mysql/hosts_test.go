package mysql_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// link returns another way to the server, which stands for another host.
func (h *home) link() *proxy.Proxy {
	link, err := proxy.New(h.server.Address())
	require.NoError(h, err)
	h.Cleanup(link.Close)
	return link
}

func TestStoreLeavesAFrozenHost(t *testing.T) {
	h := newHome(t)
	a, b := h.link(), h.link()
	b.Refuse()
	address := mysqltest.URL(a.Address()+","+b.Address(), h.database)
	s := h.openAt(address, mysql.Config{})
	c, _ := h.grant(s, "job")
	require.False(t, finding(t, s, "host "+b.Address()).Problem, "locks work without it")
	require.NotEmpty(t, finding(t, s, "host "+b.Address()).Remedy)

	defer a.Hold()()
	b.Accept()
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{c})), "one call is enough")
	h.grant(h.openAt(address, mysql.Config{}), "a new process begins with the frozen host")
	require.Equal(t, "0", h.ask("SELECT COUNT(*) FROM leasehold_leases_tokens"), "a probe leaves nothing")
}

func TestErrorOfSeveralHostsNamesEachAndHasTheClassOfTheWorst(t *testing.T) {
	h := newHome(t)
	down := h.link()
	down.Refuse()
	name, _ := h.user("right")
	_, err := h.openAt("mysql://"+name+":wrong@"+down.Address()+","+h.server.Address()+"/"+h.database, mysql.Config{}).Acquire(t.Context(), claim("job"))
	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, h.server.Address()+": Error 1045")
	require.ErrorContains(t, err, down.Address()+": ")

	_, err = mysql.Open(h.url(), mysql.Config{Replicas: []string{"mysql://app@a,b/shop"}})
	require.ErrorIs(t, err, store.ErrInvalid, "a replica is one node")
}

// The old primary waits for a semisynchronous replica that it has lost. It will commit after its timeout.
func TestStoreFollowsASemisynchronousFailoverOnceTheOldPrimaryIsGone(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	h := homeOn(t, mysqltest.Start(t))
	old, next := h.server, h.server.Replica(t, "")
	address := mysqltest.URL(next.Address()+","+old.Address(), h.database)
	s := h.openAt(address, mysql.Config{})
	c, _ := h.grant(s, "job")
	require.Contains(t, finding(t, s, "topology").Found, "a failover can lose locks")
	require.Contains(t, finding(t, s, "replicas").Remedy, "--replica")
	require.Contains(t, finding(t, s, "host "+next.Address()).Found, "read-only replica, responds in")
	require.Empty(t, finding(t, s, "host "+old.Address()).Remedy)
	require.NoError(t, next.CatchUp(t.Context(), old))

	down := h.link()
	down.Refuse()
	withoutPrimary := mysqltest.URL(next.Address()+","+down.Address(), h.database)
	_, err := h.openAt(withoutPrimary, mysql.Config{}).Get(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrUnavailable)
	_, err = h.openAt(withoutPrimary+"&allow-replica=true", mysql.Config{}).Get(t.Context(), "job")
	require.NoError(t, err)
	h.grant(h.openAt(address+"&allow-replica=true", mysql.Config{}), "the primary is the first choice")

	require.NoError(t, next.Promote(t.Context()))
	if mysqltest.MariaDB() {
		h.ask("SET GLOBAL rpl_semi_sync_master_timeout = 1000000, GLOBAL rpl_semi_sync_master_enabled = ON")
	} else {
		h.ask("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'; " +
			"SET GLOBAL rpl_semi_sync_source_timeout = 1000000, GLOBAL rpl_semi_sync_source_enabled = ON")
	}
	_, err = h.openAt(address, mysql.Config{}).Acquire(t.Context(), claim("free"))
	require.ErrorContains(t, err, "split brain")
	require.NoError(t, old.Freeze())
	require.NoError(t, one(s.Renew(t.Context(), []store.Claim{c})))
}
