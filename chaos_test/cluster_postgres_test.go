package chaos

import (
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// quorum is a primary whose commits wait for one of its two standbys. The test plays a careful manager, such as Patroni.
type quorum struct {
	t       testing.TB
	nodes   []*pgtest.Server
	between []*proxy.Proxy // from the standbys, to each node
	primary int
}

// anyOneStandby is the value of synchronous_standby_names that docs/postgresql.md recommends for three nodes.
const anyOneStandby = "ANY 1 (n0, n1, n2)"

const replicationSettings = "wal_retrieve_retry_interval = 100ms\nwal_level = logical"

// newQuorum starts the nodes, and creates the table of leases.
func newQuorum(t testing.TB) *quorum {
	pace.Cluster(t)
	q := &quorum{t: t}
	for i := range 3 {
		if i == 0 {
			q.nodes = append(q.nodes, pgtest.Start(t, "synchronous_standby_names = '"+anyOneStandby+"'", replicationSettings))
		} else {
			q.nodes = append(q.nodes, q.nodes[0].Standby(t, nodeName(i), q.between[0].Address()))
		}
		link, err := proxy.New(q.nodes[i].Address())
		require.NoError(t, err)
		t.Cleanup(link.Close)
		q.between = append(q.between, link)
	}
	q.createTable(0)
	return q
}

// writableDSN leads to a session that may write although the node is read-only for other clients.
func (q *quorum) writableDSN(node int) string {
	return q.nodes[node].DSN("default_transaction_read_only=off")
}

func (q *quorum) createTable(node int) {
	s, err := postgres.Open(q.writableDSN(node), postgres.Config{})
	require.NoError(q.t, err)
	defer s.Close()
	require.NoError(q.t, s.EnsureSchema(q.t.Context()))
}

func startQuorum(t testing.TB) cluster {
	q := newQuorum(t)
	open := func(first int) store.Store {
		s, err := postgres.Open(q.dsn(first), postgres.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	q.ask(0, onPostgreSQL.create)
	books, err := newLedger(onPostgreSQL, len(q.nodes), func(string) (*sql.DB, error) {
		return sql.Open("pgx", q.dsn(0)+"&target_session_attrs=read-write")
	})
	require.NoError(t, err)
	nothing := func(*pgtest.Server) error { return nil }
	return cluster{open: open, ledger: books, outages: []outage{
		{"the primary is cut off from its standbys", func() survival { return q.failOver(nothing) }},
		{"kill -9 of the primary", func() survival { return q.failOver((*pgtest.Server).Kill) }},
		{"SIGSTOP of the primary", func() survival { return q.failOver((*pgtest.Server).Freeze) }},
		{"SIGSTOP of a standby", func() survival {
			standby := q.nodes[(q.primary+1)%3]
			require.NoError(t, standby.Freeze())
			return survival{time.Now(), standby.Thaw}
		}},
	}}
}

func (q *quorum) dsn(first int) string {
	at := func(i int) string { return q.nodes[(first+i)%3].Address() }
	return "postgres://postgres@" + at(0) + "," + at(1) + "," + at(2) + "/postgres?sslmode=disable"
}

func (q *quorum) ask(node int, statement string) string {
	result, err := q.nodes[node].Ask(q.t.Context(), statement)
	require.NoError(q.t, err)
	return result
}

func (q *quorum) await(node int, condition string) {
	require.Eventually(q.t, func() bool {
		result, _ := q.nodes[node].Ask(q.t.Context(), "SELECT ("+condition+")::text")
		return result == "true"
	}, never, 20*time.Millisecond, condition)
}

// noticeAfter is how long the manager takes to notice that the primary has failed.
const noticeAfter = 5 * time.Second

// failOver strikes the primary, stops its replication, and promotes a standby.
func (q *quorum) failOver(strike func(*pgtest.Server) error) survival {
	old := q.primary
	require.NoError(q.t, strike(q.nodes[old]))
	q.between[old].Refuse()
	time.Sleep(noticeAfter)
	q.promoteBest((old+1)%3, (old+2)%3)
	q.ask(q.primary, "INSERT INTO Ledger VALUES ('change', 0)")
	return survival{time.Now(), func() {
		require.NoError(q.t, q.nodes[old].Kill())
		q.between[old].Accept()
		require.NoError(q.t, q.nodes[old].Follow(q.t.Context(), q.nodes[q.primary], nodeName(old), q.between[q.primary].Address()))
		q.await(q.primary, "SELECT count(*) = 2 FROM pg_stat_replication WHERE sync_state = 'quorum'")
	}}
}

// promoteBest promotes the standby that has received the most from a failed primary, and lets the other standby follow
// it. If both have received the same amount, it promotes the first.
func (q *quorum) promoteBest(standbys ...int) {
	received := map[int]int{}
	for _, node := range standbys {
		q.await(node, "NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")
		n, err := strconv.Atoi(q.ask(node, "SELECT (GREATEST(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::text"))
		require.NoError(q.t, err)
		received[node] = n
	}
	slices.SortStableFunc(standbys, func(a, b int) int { return received[b] - received[a] })
	q.primary = standbys[0]
	require.NoError(q.t, q.nodes[q.primary].Promote())
	host, port, _ := net.SplitHostPort(q.between[q.primary].Address())
	require.NoError(q.t, q.nodes[standbys[1]].Set("primary_conninfo",
		fmt.Sprintf("host=%s port=%s user=postgres application_name=%s sslmode=disable", host, port, nodeName(standbys[1]))))
}
