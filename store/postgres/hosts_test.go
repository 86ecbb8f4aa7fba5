package postgres_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/storetest"
)

func withHosts(hosts ...string) string {
	return "postgres://postgres@" + strings.Join(hosts, ",") + "/postgres?target_session_attrs=read-write"
}

// linkTo returns another way to a server, which stands for another host.
func linkTo(t *testing.T, server *pgtest.Server) *proxy.Proxy {
	t.Helper()
	link, err := proxy.New(server.Address())
	require.NoError(t, err)
	t.Cleanup(link.Close)
	return link
}

// renews requires that one call renews a lease, even if the store has to change hosts during it.
func renews(t *testing.T, s *postgres.Store, c store.Claim) {
	t.Helper()
	results, err := s.Renew(t.Context(), []store.Claim{c})
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
}

func TestStoreLeavesAFrozenHost(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	a, b := linkTo(t, server), linkTo(t, server)
	b.Refuse()
	_, port, _ := net.SplitHostPort(a.Address())
	dsn := withHosts("localhost:"+port, b.Address()) + "&connect_timeout=600" // the driver dials the name's IP address
	s, c := ready(t, dsn, postgres.Config{}), claim("job", time.Hour)
	_, err := s.Acquire(t.Context(), c)
	require.NoError(t, err)
	require.Contains(t, finding(t, s, "topology").Found, "a single server")

	defer a.Hold()()
	b.Accept()
	renews(t, s, c)
	_, err = open(t, dsn, postgres.Config{}).Get(t.Context(), "job")
	require.NoError(t, err, "a new process begins with the frozen host")
	rows, err := server.Ask(t.Context(), "SELECT count(*)::text FROM leasehold.leases")
	require.NoError(t, err)
	require.Equal(t, "1", rows, "a probe leaves nothing")
}

func TestStoreFollowsAFailoverWhileTheOldPrimaryAcceptsLogins(t *testing.T) {
	pace.Long(t)
	t.Parallel()
	old := pgtest.Start(t, "synchronous_standby_names = 'ANY 1 (next)'")
	next := old.Standby(t, "next", "")
	s, c := ready(t, withHosts(old.Address(), next.Address()), postgres.Config{}), claim("job", time.Hour)
	_, err := s.Acquire(t.Context(), c)
	require.NoError(t, err)
	require.Contains(t, finding(t, s, "topology").Found, "a quorum: commits wait for the standbys ANY 1 (next)")
	require.Contains(t, finding(t, s, "host "+next.Address()).Found, "standby, responds in")
	for _, check := range []string{"topology", "failover", "replicas", "host " + old.Address()} {
		require.Empty(t, finding(t, s, check).Remedy, check)
	}

	require.NoError(t, next.Set("synchronous_standby_names", ""))
	require.NoError(t, next.Promote())
	renews(t, s, c)
	require.True(t, finding(t, s, "host "+old.Address()).Problem, "there are two primaries")
}

func TestCluster(t *testing.T) {
	pace.Cluster(t)
	a := pgtest.Start(t, "synchronous_standby_names = 'ANY 1 (b, c)'")
	dsn := withHosts(a.Standby(t, "b", "").Address(), a.Standby(t, "c", "").Address(), a.Address())
	t.Run("conformance", func(t *testing.T) {
		conforms(t, storetest.Harness{Rounds: 5, Exact: true}, dsn, func(t *testing.T) home { return stopped(t, dsn) })
	})
	t.Run("a transaction that was overtaken fails its fence", func(t *testing.T) {
		h := stopped(t, dsn)
		holder, taker := ready(t, h.dsn, h.cfg), ready(t, h.dsn, h.cfg)
		conn, err := pgx.Connect(t.Context(), h.dsn)
		require.NoError(t, err)
		defer conn.Close(t.Context())
		for i := range 200 {
			grant, err := holder.Acquire(t.Context(), claim(fmt.Sprint("job", i), time.Minute))
			require.NoError(t, err)
			tx, err := conn.Begin(t.Context())
			require.NoError(t, err)
			step(t, h, time.Hour)
			_, err = taker.Acquire(t.Context(), claim(grant.Name, time.Minute))
			require.NoError(t, err)
			require.ErrorIs(t, holder.Fence(t.Context(), tx, grant), store.ErrLost)
			require.NoError(t, tx.Rollback(t.Context()))
		}
	})
}
