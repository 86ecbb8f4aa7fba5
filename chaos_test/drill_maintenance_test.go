package chaos

import (
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// The operations in this file leave a PostgreSQL cluster on another system or an earlier timeline.

// upgrade runs pg_upgrade on the primary.
func (o *pgOperator) upgrade() {
	require.NoError(o.t, o.nodes[o.primary].Upgrade())
	standbys := o.standbys()
	o.replaceOldSystem(standbys[0], standbys[1])
}

// switchToSubscriber is a blue/green switch, in which the two servers are never writable together.
func (o *pgOperator) switchToSubscriber() {
	const readOnly = "default_transaction_read_only"
	standbys := o.standbys()
	blue, green := o.primary, standbys[0]
	require.NoError(o.t, o.nodes[green].Reinstall(replicationSettings, readOnly+" = on"))
	o.createTable(green)
	o.write(blue, "CREATE PUBLICATION locks FOR TABLE leasehold.leases")
	o.write(green, "CREATE SUBSCRIPTION green CONNECTION '"+o.nodes[blue].DSN()+"' PUBLICATION locks")
	o.await(green, "SELECT srsubstate IN ('s', 'r') FROM pg_subscription_rel")

	require.NoError(o.t, o.nodes[blue].Set(readOnly, "on"))
	o.await(blue, "current_setting('"+readOnly+"')::bool")
	written := o.ask(blue, "SELECT pg_current_wal_flush_lsn()::text")
	o.await(blue, "SELECT replay_lsn >= '"+written+"' FROM pg_stat_replication WHERE application_name = 'green'")
	o.write(green, "DROP SUBSCRIPTION green")
	o.setSynchronousStandbys(green, o.ask(blue, "SHOW synchronous_standby_names"))
	require.NoError(o.t, o.nodes[green].Set(readOnly, "off"))
	o.primary = green
	o.replaceOldSystem(standbys[1], blue)
}

// replaceOldSystem rebuilds the two other nodes. The processes must follow while the last of them still serves reads.
func (o *pgOperator) replaceOldSystem(first, last int) {
	o.rebuild(first)
	o.awaitRenewals()
	o.rebuild(last)
	o.awaitStandbys()
}

// restore takes the host that the processes use back to an earlier timeline.
func (o *pgOperator) restore() {
	restore, err := o.nodes[o.primary].Snapshot()
	require.NoError(o.t, err)
	o.switchOver()
	o.awaitRenewals()
	require.NoError(o.t, o.nodes[o.primary].Stop())
	standbys := o.standbys()
	for _, node := range standbys {
		require.NoError(o.t, o.nodes[node].Stop())
	}
	require.NoError(o.t, restore(o.nodes[o.primary]))
	for _, node := range standbys {
		o.rebuild(node)
	}
	o.awaitStandbys()
	o.createTable(o.primary) // it advances the tokens, as docs/postgresql.md requires
}

// undoPromotion returns to the old primary after the processes have followed a failover. The promoted node stays down.
func (o *pgOperator) undoPromotion() {
	o.failOver()
	o.awaitRenewals()
	o.primary, o.odd, o.oddRole = o.odd, o.primary, abandonedPrimary
	third := 0 + 1 + 2 - o.primary - o.odd
	require.NoError(o.t, o.nodes[o.odd].Stop())
	require.NoError(o.t, o.nodes[third].Stop())
	require.NoError(o.t, o.nodes[o.primary].Up())
	o.rebuild(third)
	o.awaitStandbys()
	o.createTable(o.primary)
}

// awaitRenewals waits until each running process has renewed a lock on the primary. The second part of a kept lock's name
// is its process.
func (o *pgOperator) awaitRenewals() {
	now := o.ask(o.primary, "SELECT now()::text")
	o.await(o.primary, fmt.Sprintf("SELECT count(DISTINCT split_part(name, '/', 2)) = %d FROM leasehold.leases "+
		"WHERE name LIKE '%%/running%%' AND renewed > '%s'", len(o.nodes), now))
}

func (o *pgOperator) write(node int, statement string) {
	conn, err := pgx.Connect(o.t.Context(), o.writableDSN(node))
	require.NoError(o.t, err)
	defer conn.Close(o.t.Context())
	_, err = conn.Exec(o.t.Context(), statement)
	require.NoError(o.t, err)
}
