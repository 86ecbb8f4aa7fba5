package chaos

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store/postgres"
)

// pgOperator manages a PostgreSQL primary and two standbys by hand. At most one node at a time, called the odd node, is
// not in its normal role.
type pgOperator struct {
	*quorum
	rng *rand.Rand

	addresses   []string // of the primary and the standbys, as they were when the drill began
	synchronous bool     // a commit waits for one standby
	odd         int
	oddRole     pgRole
	oddCommits  bool
}

// pgRole is the state of the odd node.
type pgRole int

const (
	noOddNode        pgRole = iota
	stoppedStandby          // it is down, and can start as a standby again
	stoppedPrimary          // it is down, and a standby was promoted in its place
	abandonedPrimary        // it is down, and its promotion was undone
	formerPrimary           // it was started again, and still believes that it is the primary
	promotedStandby         // it was promoted although the primary is running
	unrelatedServer         // it was installed anew, and has a table of leases of its own
)

func startPostgresDrills(t *testing.T) newOperator {
	q := newQuorum(t)
	return func(t *testing.T, rng *rand.Rand) operator {
		q.t = t
		o := &pgOperator{quorum: q, rng: rng, synchronous: rng.IntN(3) > 0}
		standbys := anyOneStandby
		if !o.synchronous {
			standbys = ""
		}
		t.Logf("synchronous_standby_names = '%s'", standbys)
		for i := range q.nodes {
			node := (q.primary + i) % 3 // so a seed means the same whichever node an earlier drill has left as the primary
			o.addresses = append(o.addresses, q.nodes[node].Address())
			o.setSynchronousStandbys(node, standbys)
		}
		return o
	}
}

func (o *pgOperator) open(order []int) (closingStore, error) {
	return postgres.Open(pgHostList(inOrder(o.addresses, order)), postgres.Config{})
}

func pgHostList(hosts string) string {
	return "postgres://postgres@" + hosts + "/postgres?sslmode=disable"
}

// inOrder returns the hosts for a connection string.
func inOrder(addresses []string, order []int) string {
	var hosts []string
	for _, node := range order {
		hosts = append(hosts, addresses[node])
	}
	return strings.Join(hosts, ",")
}

func (o *pgOperator) splitBrain() bool { return o.oddCommits }

func (o *pgOperator) operations() []operation {
	possible := []operation{
		{name: "the primary closes all connections", weight: 2, run: o.closeConnections},
		{name: "a backup is taken", weight: 1, run: func() { require.NoError(o.t, o.nodes[o.primary].Backup()) }},
	}
	// A promoted standby is on a later timeline, like the new primary after a real failover. If it commits while the true
	// primary is down, no client can tell that it is the wrong one.
	if o.oddRole != promotedStandby || !o.oddCommits {
		possible = append(possible, operation{name: "the primary restarts", weight: 2, run: o.restartPrimary, blindsNewProcesses: o.oddCommits})
	}
	switch o.oddRole {
	case noOddNode:
		return append(possible,
			operation{name: "the primary fails, and a standby is promoted", weight: 10, run: o.failOver},
			operation{name: "a standby is promoted by mistake", weight: 3, run: o.promoteByMistake},
			operation{name: "a standby stops", weight: 2, run: o.stopStandby},
			operation{name: "switchover", weight: 2, run: o.switchOver},
			operation{name: "rolling restart", weight: 2, run: o.restartAll},
			operation{name: "major upgrade", weight: 3, run: o.upgrade, replacesHistory: true},
			operation{name: "switch to a logical subscriber", weight: 3, run: o.switchToSubscriber, replacesHistory: true},
			operation{name: "a backup from before a switchover is restored", weight: 3, run: o.restore, replacesHistory: true, needsWaiting: true},
			operation{name: "a promotion is undone", weight: 3, run: o.undoPromotion, replacesHistory: true, needsWaiting: true})
	case stoppedPrimary:
		possible = append(possible, operation{name: "the old primary starts as a primary", weight: 16, run: o.startOldPrimary})
		fallthrough
	case stoppedStandby:
		possible = append(possible, operation{name: "the stopped node is installed anew as an unrelated server", weight: 3, run: o.reinstall})
	case formerPrimary, promotedStandby:
		if !o.oddCommits {
			possible = append(possible, operation{name: "synchronous_standby_names is cleared on the stray primary", weight: 5, run: o.letStrayCommit})
		}
	}
	return append(possible, operation{name: "the odd node rejoins as a standby", weight: 3, run: o.repair})
}

// standbys returns both standbys of a healthy cluster, in a random order.
func (o *pgOperator) standbys() []int { return hostOrder(o.rng, o.primary)[1:] }

// failOver loses no commit. With asynchronous standbys that takes a clean shutdown, which first sends them the rest of the log.
// The other standby follows the new primary before the old one can return, as docs/postgresql.md requires.
func (o *pgOperator) failOver() {
	o.odd, o.oddRole = o.primary, stoppedPrimary
	if o.synchronous {
		require.NoError(o.t, o.nodes[o.odd].Kill())
	} else {
		require.NoError(o.t, o.nodes[o.odd].Stop())
	}
	o.promoteBest(o.standbys()...)
	o.awaitStandbys()
}

func (o *pgOperator) switchOver() {
	old := o.primary
	require.NoError(o.t, o.nodes[old].Stop())
	o.promoteBest(o.standbys()...)
	o.startAsStandby(old)
}

func (o *pgOperator) startOldPrimary() {
	require.NoError(o.t, o.nodes[o.odd].Up())
	o.oddRole, o.oddCommits = formerPrimary, !o.synchronous
}

func (o *pgOperator) promoteByMistake() {
	o.odd, o.oddRole, o.oddCommits = o.standbys()[0], promotedStandby, !o.synchronous
	require.NoError(o.t, o.nodes[o.odd].Promote())
}

// letStrayCommit simulates an operator who unblocks a stray primary whose commits hang.
func (o *pgOperator) letStrayCommit() {
	o.setSynchronousStandbys(o.odd, "")
	o.oddCommits = true
}

func (o *pgOperator) stopStandby() {
	o.odd, o.oddRole = o.standbys()[0], stoppedStandby
	require.NoError(o.t, o.nodes[o.odd].Stop())
}

func (o *pgOperator) reinstall() {
	require.NoError(o.t, o.nodes[o.odd].Reinstall())
	o.createTable(o.odd)
	o.oddRole, o.oddCommits = unrelatedServer, true
}

func (o *pgOperator) restartPrimary() {
	if o.rng.IntN(2) == 0 {
		require.NoError(o.t, o.nodes[o.primary].Kill())
	} else {
		require.NoError(o.t, o.nodes[o.primary].Stop())
	}
	pause(o.t.Context(), time.Second) // the processes look for another host meanwhile
	require.NoError(o.t, o.nodes[o.primary].Up())
	o.awaitStandbys()
}

func (o *pgOperator) restartAll() {
	for _, node := range append(o.standbys(), o.primary) {
		require.NoError(o.t, o.nodes[node].Stop())
		require.NoError(o.t, o.nodes[node].Up())
		o.awaitStandbys()
	}
}

func (o *pgOperator) closeConnections() {
	o.ask(o.primary, "SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
}

func (o *pgOperator) repair() {
	was := o.oddRole
	o.oddRole, o.oddCommits = noOddNode, false
	switch was {
	case noOddNode:
	case stoppedStandby:
		o.startAsStandby(o.odd)
	default:
		o.rebuild(o.odd)
		o.awaitStandbys()
	}
}

func (o *pgOperator) checkReplication() {
	o.ask(o.primary, "CREATE TABLE IF NOT EXISTS marks (mark uuid)")
	mark := o.ask(o.primary, "INSERT INTO marks VALUES (gen_random_uuid()) RETURNING mark::text")
	for node := range o.nodes {
		o.await(node, "EXISTS (SELECT FROM marks WHERE mark = '"+mark+"')")
	}
}

// rebuild makes a node a new standby of the primary.
func (o *pgOperator) rebuild(node int) {
	require.NoError(o.t, o.nodes[node].Rebuild(o.t.Context(), o.nodes[o.primary], nodeName(node), o.between[o.primary].Address()))
}

func (o *pgOperator) startAsStandby(node int) {
	require.NoError(o.t, o.nodes[node].StartAsStandby(o.t.Context(), o.nodes[o.primary], nodeName(node), o.between[o.primary].Address()))
	o.awaitStandbys()
}

// awaitStandbys waits until every node but the odd one follows the primary.
func (o *pgOperator) awaitStandbys() {
	want := "2"
	if o.oddRole != noOddNode {
		want = "1"
	}
	o.await(o.primary, "SELECT count(*) = "+want+" FROM pg_stat_replication WHERE state = 'streaming'")
}

func (o *pgOperator) setSynchronousStandbys(node int, names string) {
	require.NoError(o.t, o.nodes[node].Set("synchronous_standby_names", names))
	o.await(node, "current_setting('synchronous_standby_names') = '"+names+"'")
}
