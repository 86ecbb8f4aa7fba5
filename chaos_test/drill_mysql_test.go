package chaos

import (
	"database/sql"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// mysqlOperator manages a Galera cluster, or a MySQL group with one primary. At most one node at a time, called the odd
// node, is not in its normal role.
type mysqlOperator struct {
	*mysqlCluster
	rng *rand.Rand

	user      string   // admin may read who the members of a group are, and app may use only its database
	addresses []string // the first is that of a group's primary when the drill began
	odd       int
	oddRole   mysqlRole
	undo      func() error // ends the odd node's backup, or discards what the node has written away from its cluster
}

// mysqlRole is the state of the odd node.
type mysqlRole int

const (
	allMembers     mysqlRole = iota
	stoppedMember            // it is down
	outsideCluster           // it runs as an ordinary server, and accepts writes
	leftGroup                // it has left its group without a restart, and accepts writes
	secondCluster            // it was bootstrapped although the others are running
	backupSource             // it is a member, but holds a global read lock
)

func startGaleraDrills(t *testing.T) newOperator {
	if !mysqltest.MariaDB() {
		t.Skip("only MariaDB has Galera")
	}
	return mysqlDrills(t, mysqltest.StartCluster(t))
}

func startGroupDrills(t *testing.T) newOperator {
	return mysqlDrills(t, mysqltest.StartGroup(t,
		// On a busy machine, a node catches up faster with one thread than with several that wait for each other.
		"--replica-parallel-workers=0",
		// A drill restarts servers all the time, and these buffers take much of a start to set up.
		"--innodb-buffer-pool-size=16M", "--innodb-log-buffer-size=2M", "--performance-schema-digests-size=0", "--performance-schema-error-size=0",
		"--performance-schema-events-statements-history-long-size=0", "--performance-schema-events-statements-history-size=0",
		"--performance-schema-instrument=%=OFF"))
}

func mysqlDrills(t *testing.T, nodes *mysqltest.Cluster) newOperator {
	m := newMySQLCluster(t, nodes)
	_, err := m.Nodes[0].Ask(t.Context(), "CREATE USER app; GRANT ALL ON "+m.database+".* TO app")
	require.NoError(t, err)
	require.NoError(t, m.CatchUp(t.Context()))
	return func(t *testing.T, rng *rand.Rand) operator {
		m.t = t
		o := &mysqlOperator{mysqlCluster: m, rng: rng, user: []string{"admin", "app"}[rng.IntN(2)]}
		t.Log("the processes connect as", o.user)
		o.addresses = strings.Split(m.Hosts(o.primary()), ",")
		return o
	}
}

func (o *mysqlOperator) open(order []int) (closingStore, error) {
	return mysql.Open("mysql://"+o.user+"@"+inOrder(o.addresses, order)+"/"+o.database+"?ssl-mode=DISABLED", mysql.Config{})
}

// splitBrain is false for a node outside its cluster, because the node itself shows that it must not be used.
func (o *mysqlOperator) splitBrain() bool { return o.oddRole == secondCluster }

func (o *mysqlOperator) operations() []operation {
	closeConnections := operation{name: "the members close all connections", weight: 2, run: o.closeConnections}
	rejoin := operation{name: "the odd node rejoins", weight: 3, run: o.repair}
	switch o.oddRole {
	case stoppedMember:
		return []operation{
			rejoin,
			{name: "the stopped node starts outside its cluster", weight: 7, run: o.startOutside},
			{name: "the stopped node is bootstrapped as a second cluster", weight: 7, run: o.bootstrapByMistake},
		}
	case outsideCluster:
		return []operation{rejoin, closeConnections, {name: "another node restarts", weight: 2, run: func() { o.restart(o.member()) }}}
	case secondCluster, leftGroup:
		return []operation{rejoin, closeConnections}
	case backupSource:
		return []operation{{name: "the backup ends", weight: 3, run: o.repair}, closeConnections}
	}
	possible := []operation{
		{name: "a node shuts down", weight: 8, run: func() { o.takeDown(o.stop) }},
		{name: "a node crashes", weight: 4, run: func() { o.takeDown(o.crash) }},
		{name: "a backup begins", weight: 2, run: o.beginBackup},
		{name: "rolling restart", weight: 1, run: o.restartAll},
		{name: "all nodes shut down, and the last one is bootstrapped", weight: 1, run: o.bootstrap},
	}
	if !mysqltest.MariaDB() {
		possible = append(possible, operation{name: "switchover", weight: 3, run: o.switchOver},
			operation{name: "the primary leaves its group, and is made writable", weight: 4, run: o.leaveGroup})
	}
	return possible
}

// members returns the nodes that are in their normal role.
func (o *mysqlOperator) members() []int {
	return slices.DeleteFunc([]int{0, 1, 2}, func(node int) bool { return o.oddRole != allMembers && node == o.odd })
}

// member returns a random one of the members.
func (o *mysqlOperator) member() int {
	members := o.members()
	return members[o.rng.IntN(len(members))]
}

// primary waits until a group's members have a primary, and returns it. In a Galera cluster every node is one, and it returns
// the first.
func (o *mysqlOperator) primary() int {
	if mysqltest.MariaDB() {
		return o.members()[0]
	}
	pools := map[int]*sql.DB{}
	for _, node := range o.members() {
		pools[node] = o.pools[node]
	}
	return firstToCommit(o.t, pools, mysqlChange)
}

func (o *mysqlOperator) ask(node int, statements string) string {
	result, err := o.Nodes[node].Ask(o.t.Context(), statements)
	require.NoError(o.t, err)
	return result
}

func (o *mysqlOperator) stop(node int) { require.NoError(o.t, o.Stop(o.t.Context(), node)) }

func (o *mysqlOperator) crash(node int) { require.NoError(o.t, o.Nodes[node].Kill()) }

// takeDown hits a group's primary as often as its two secondaries together.
func (o *mysqlOperator) takeDown(how func(node int)) {
	o.odd, o.oddRole = (o.primary()+max(o.rng.IntN(4)-1, 0))%3, stoppedMember
	how(o.odd)
	require.NoError(o.t, o.AwaitLoss(o.t.Context(), o.odd))
}

func (o *mysqlOperator) startOutside() {
	o.snapshot()
	require.NoError(o.t, o.StartOutside(o.odd))
	o.oddRole = outsideCluster
}

func (o *mysqlOperator) bootstrapByMistake() {
	o.snapshot()
	require.NoError(o.t, o.Bootstrap(o.t.Context(), o.odd))
	o.oddRole = secondCluster
}

// snapshot saves the odd node's data, because a node that has committed anything by itself could not rejoin.
func (o *mysqlOperator) snapshot() {
	var err error
	o.undo, err = o.Nodes[o.odd].Snapshot()
	require.NoError(o.t, err)
}

// beginBackup stops a node from applying commits, as backup tools do. In a group it chooses a secondary, because a primary with
// a read lock would stop all writes.
func (o *mysqlOperator) beginBackup() {
	begin, end := "SET GLOBAL wsrep_desync = ON", "SET GLOBAL wsrep_desync = OFF"
	node := o.member()
	if !mysqltest.MariaDB() {
		begin, end, node = "DO 0", "DO 0", hostOrder(o.rng, o.primary())[1]
	}
	o.odd, o.oddRole = node, backupSource
	o.ask(node, begin)
	session := o.pool(node, "")
	_, err := session.ExecContext(o.t.Context(), "FLUSH TABLES WITH READ LOCK")
	require.NoError(o.t, err)
	o.undo = func() error {
		err := session.Close() // the lock ends with the pool's only connection
		o.ask(node, end)
		return err
	}
}

func (o *mysqlOperator) switchOver() {
	node := hostOrder(o.rng, o.primary())[1]
	o.ask(node, "SELECT group_replication_set_as_primary(@@server_uuid)")
}

// leaveGroup takes no snapshot, so the node cannot rejoin if a process writes anything to it.
func (o *mysqlOperator) leaveGroup() {
	o.odd, o.oddRole = o.primary(), leftGroup
	o.ask(o.odd, "SET GLOBAL super_read_only = ON; STOP GROUP_REPLICATION; SET GLOBAL read_only = OFF")
	require.NoError(o.t, o.AwaitLoss(o.t.Context(), o.odd))
}

func (o *mysqlOperator) restart(node int) {
	o.stop(node)
	require.NoError(o.t, o.Restart(o.t.Context(), node))
	require.NoError(o.t, o.AwaitMembers(o.t.Context(), o.members()...))
}

func (o *mysqlOperator) restartAll() {
	for _, node := range hostOrder(o.rng, o.member()) {
		o.restart(node)
	}
}

// bootstrap restarts the whole cluster as the servers' manuals say. The node that stops last has every commit.
func (o *mysqlOperator) bootstrap() {
	order := hostOrder(o.rng, o.primary())
	for _, node := range slices.Backward(order) {
		o.stop(node)
	}
	require.NoError(o.t, o.Bootstrap(o.t.Context(), order[0]))
	for _, node := range order[1:] {
		require.NoError(o.t, o.Restart(o.t.Context(), node))
	}
	require.NoError(o.t, o.AwaitAll(o.t.Context()))
}

func (o *mysqlOperator) closeConnections() {
	for _, node := range o.members() {
		for id := range strings.FieldsSeq(o.ask(node, "SELECT id FROM information_schema.processlist WHERE user = '"+o.user+"'")) {
			_, _ = o.Nodes[node].Ask(o.t.Context(), "KILL "+id) // the connection may have ended by itself
		}
	}
}

func (o *mysqlOperator) repair() {
	if o.undo != nil {
		require.NoError(o.t, o.undo())
	}
	switch o.oddRole {
	case allMembers, backupSource:
	case leftGroup:
		o.ask(o.odd, "START GROUP_REPLICATION")
	default:
		require.NoError(o.t, o.Restart(o.t.Context(), o.odd))
	}
	o.oddRole, o.undo = allMembers, nil
	require.NoError(o.t, o.AwaitAll(o.t.Context()))
}

func (o *mysqlOperator) checkReplication() {
	primary := o.primary()
	o.ask(primary, "USE "+o.database+"; "+mysqlChange)
	count := "SET " + mysqltest.Fresh() + "; SELECT COUNT(*) FROM " + o.database + ".Ledger"
	for node := range o.Nodes {
		require.Equal(o.t, o.ask(primary, count), o.ask(node, count))
	}
}
