package hosts

import (
	"fmt"
	"strings"
	"time"
)

// Role is what a server does in its cluster.
type Role int

const (
	// Primary accepts writes.
	Primary Role = iota

	// Replica is read-only.
	Replica

	// Outsider accepts writes, and is configured for a cluster of which it is not a working member.
	Outsider
)

// Quorum says whether the commits of a primary depend on other nodes.
type Quorum int

const (
	// NoQuorum means that the primary commits by itself.
	NoQuorum Quorum = iota

	// NeedsQuorum means that commits wait for other nodes. Only a test commit shows whether those still respond.
	NeedsQuorum

	// LacksQuorum means that commits wait for more nodes than are connected, so the primary cannot commit now.
	LacksQuorum
)

// Node is what a server reports about itself. A server may refuse to reveal some facts, and those keep their zero value.
//
// Nodes are identified by these facts, because a host name may belong to a proxy.
type Node struct {
	// Server is equal for two hosts that lead to the same server, for example through two proxies.
	Server string

	Role   Role
	Quorum Quorum

	// Standby is true for a replica that expects a primary of its own system: a PostgreSQL server in recovery, or a
	// read-only member of a single-primary MySQL group.
	Standby bool

	// Refusal is the error for a store that tries to use this node. It is nil for a primary, and for a replica if the
	// connection string allows reading from one.
	Refusal error

	// System is equal on all servers that descend from the same database: PostgreSQL's system identifier, Galera's state
	// UUID, or the name of a MySQL group.
	System string

	// Timeline grows with each promotion of a PostgreSQL standby.
	Timeline uint32

	// Replayed is the timeline that a PostgreSQL standby has reached. It may lag, but is never less than a timeline on which
	// the same data has been the primary.
	Replayed uint32

	// Followers is the number of servers that replicate from this one, if CountsFollowers is true.
	Followers       int
	CountsFollowers bool

	// MultiPrimary is true if the other members of the node's cluster accept writes too.
	MultiPrimary bool

	// Members is the size of the cluster as this node sees it. View is equal on nodes that see the same members.
	Members int
	View    string

	// Lagging is true for a member that has stopped keeping up with its cluster, for example to serve a backup.
	Lagging bool

	// Uptime reveals a restart that does not change the Server field.
	Uptime time.Duration
}

// mayCommit reports whether the node is a primary that is not known to lack its quorum.
func (n Node) mayCommit() bool { return n.Role == Primary && n.Quorum != LacksQuorum }

// HasMajority reports whether the node's cluster is larger than half of the hosts in the connection string.
func (n Node) HasMajority(hosts int) bool { return 2*n.Members > hosts }

// SharesLocks reports whether a lock that is granted on one of two primaries also holds on the other.
func (n Node) SharesLocks(other Node, hosts int) bool {
	switch {
	case n.Server == other.Server && n.Server != "":
		return true
	case !n.MultiPrimary || !other.MultiPrimary || n.System != other.System:
		return false
	case n.Members == 0 || other.Members == 0: // the user may not read the membership
		return true
	case n.HasMajority(hosts) && other.HasMajority(hosts):
		// Two majorities overlap, so they are one cluster. Their views differ for a moment when a node joins or leaves.
		return true
	}
	// A node that was bootstrapped as a new cluster keeps its System, so only the view tells it from the old cluster.
	return n.Members > 1 && n.Members == other.Members && n.View == other.View
}

// IsForeign reports whether the two nodes are known to belong to different systems.
func (n Node) IsForeign(other Node) bool {
	return n.System != "" && other.System != "" && n.System != other.System
}

// String lists the facts that tell two primaries apart, for example "timeline 2, 1 follower, system 7312".
func (n Node) String() string {
	var facts []string
	if n.Timeline > 0 {
		facts = append(facts, fmt.Sprint("timeline ", n.Timeline))
	}
	switch {
	case n.Role == Outsider:
		facts = append(facts, "outside its cluster")
	case n.Members > 0:
		facts = append(facts, fmt.Sprint("in a cluster of ", n.Members))
	}
	switch {
	case n.Followers == 1:
		facts = append(facts, "1 follower")
	case n.CountsFollowers && (n.Followers > 0 || n.Role == Primary):
		facts = append(facts, fmt.Sprint(n.Followers, " followers"))
	}
	if n.Role == Primary && n.Quorum == LacksQuorum {
		facts = append(facts, "too few synchronous standbys to commit")
	}
	if n.System != "" {
		facts = append(facts, "system "+n.System)
	}
	return strings.Join(facts, ", ")
}
