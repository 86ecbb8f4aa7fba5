package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

// Quorum describes servers that acknowledge a commit only when other nodes have it.
type Quorum struct {
	Topology store.Finding // the kind of cluster, and what a failover can cost; Check is left empty
	Writers  bool          // several nodes accept writes (multi-primary)

	Failover time.Duration // how long commits stop when a node dies; zero if a manager outside the server decides that
	Faster   string        // the setting that shortens Failover
}

// A lock survives an outage only if its TTL is about three times as long. The rest of the TTL goes to the margin, to
// the time since the last renewal, and to a renewal that hangs.
const outagesPerTTL = 3

// diagnoseTopology reports how the servers are arranged, and what a failover can cost.
func (s *Server) diagnoseTopology(ctx context.Context, primary measured, inUse Identity, checks Checks) []store.Finding {
	p := &s.primary
	named := len(s.replicas) > 0
	if checks.Topology != nil && !named {
		list := checks.Topology(ctx)
		if len(list) > 0 {
			return list
		}
	}

	var q *Quorum
	if p.Quorum != nil {
		q = p.Quorum(ctx)
	}

	var listed []examined
	if p.Hosts != nil {
		listed = examineAll(ctx, p.Hosts())
	}

	standby := slices.ContainsFunc(listed, func(h examined) bool { return h.err == nil && h.Replica })
	topology, replicas := s.describeTopology(ctx, q, standby)
	list := []store.Finding{topology}
	if q != nil {
		list = append(list, q.diagnoseFailover())
	}

	list = append(list, diagnoseMembership(inUse)...)
	switch {
	case inUse.Role == hosts.Primary && inUse.Quorum == hosts.LacksQuorum:
		list = append(list, missingStandbys(inUse))
	case q != nil && !named:
		list = append(list, diagnoseQuorumSize(inUse, listed)...)
	}

	list = append(list, s.diagnoseHosts(listed, &primary)...)
	if replicas.Found != "" {
		list = append(list, replicas)
	}
	if named {
		list = append(list, s.diagnoseReplicas(ctx, primary)...)
	}

	return list
}

// describeTopology names the kind of setup, and says whether it needs Config.Replicas, which is so only if a failover can
// lose commits. q may be nil. standby is true if a host of the connection string is a replica.
func (s *Server) describeTopology(ctx context.Context, q *Quorum, standby bool) (topology, replicas store.Finding) {
	p := &s.primary
	named := len(s.replicas) > 0
	replicas.Check = "replicas"

	how := p.Replicated(ctx)
	switch {
	case q != nil && q.Writers && named:
		topology = q.Topology
		replicas.Found = "some are named, but this cluster needs none, and a node that can write confirms nothing"
		replicas.Remedy = "remove Config.Replicas or --replica, and list the nodes as hosts in the connection string"
	case q != nil && !named:
		topology = q.Topology
		replicas.Found = "none are named: with them, any node that is down would stop all locks"
	case named:
		topology.Found = "a primary with replicas that confirm each lock: " +
			"a failover to a listed node loses none, but a listed node that is down stops all locks"
	case how != "" || standby:
		topology.Found = "a primary with replicas that may be behind: " +
			"a failover can lose locks, and let two processes hold one"
		replicas.Found = "none are named, but " + cmp.Or(how, "a host in the connection string is a "+p.Replica)
		replicas.Remedy = "if another server can become primary without the last commits, " +
			"name all nodes with Config.Replicas or --replica"
	default:
		topology.Found = "a single server, as far as this " + p.User + " can see: " +
			"while it is down, no lock is granted or renewed"
		replicas.Found = "none are named: name them if a failover can lose commits"
	}

	topology.Check = "topology"
	return topology, replicas
}

func (q *Quorum) diagnoseFailover() store.Finding {
	f := store.Finding{Check: "failover"}
	takes := fmt.Sprintf("commits stop for about %v when a node dies: locks with the default TTL of %v ",
		q.Failover, limits.DefaultTTL)
	needed := outagesPerTTL * q.Failover
	switch {
	case q.Failover == 0:
		f.Found = fmt.Sprintf("the server does not say how long it takes: locks with the default TTL of %v outlast %v, "+
			"and a slower one needs a TTL of %d times its length",
			limits.DefaultTTL, limits.DefaultTTL/outagesPerTTL, outagesPerTTL)
	case needed > limits.DefaultTTL:
		f.Found = takes + "may be lost"
		f.Remedy = fmt.Sprintf("%s, or give locks a TTL of %v", q.Faster, needed)
	default:
		f.Found = takes + "outlast that"
	}

	return f
}

// Description is what a node reports about itself.
//
// A host name cannot identify a node, because it may belong to a proxy.
type Description struct {
	Name       string // identifies the server
	Replica    bool   // it is not a primary
	Now        time.Time
	Connection store.Finding // the finding to report if the store is connected to this node
	Durability store.Finding // whether a crash of this node can lose commits; zero if that is a setting of the database
	Replay     store.Finding // a setting that can make this node lag as a replica; zero if there is none
}

// measured is a Description with an estimate of the node's clock skew.
type measured struct {
	Description
	ahead time.Duration // how far its clock is ahead of this machine's
	trip  time.Duration // the round trip; half of it is the possible error of ahead
}

func measure(ctx context.Context, n Node) (m measured, err error) {
	for range 2 { // the first round trip may include the time to connect
		sent := time.Now()
		m.Description, err = n.Describe(ctx)
		if err != nil {
			return m, err
		}
		m.trip = time.Since(sent)
		m.ahead = m.Now.Sub(sent.Add(m.trip / 2))
	}

	return m, nil
}

// maxApart is the clock skew between two servers that doctor tolerates. The default margin of a lock is 3 s.
const maxApart = 500 * time.Millisecond

// diagnoseReplicas checks whether the nodes can confirm leases, and compares their clocks with the primary's.
func (s *Server) diagnoseReplicas(ctx context.Context, primary measured) (list []store.Finding) {
	byServer := map[string]Replica{}
	anyReplica := false
	for _, n := range s.replicas {
		m, err := measure(ctx, n)
		if err == nil {
			_, err = n.ReadExpiries(ctx, []store.Lease{{Name: "leasehold doctor", Owner: "doctor"}}, false)
		}
		if err != nil {
			list = append(list, servererr.FailedCheck("replica "+n.Address, err))
			continue
		}

		f := s.compare(m, primary)
		f.Check = "replica " + n.Address
		if other, twice := byServer[m.Name]; twice {
			f.Found += "; it is the same server as " + other.Address
			f.Remedy = s.primary.Naming
			f.Problem = true
		}

		list = append(list, f)

		// A crash could lose what this replica has confirmed.
		weak := m.Durability
		if weak.Remedy != "" && m.Name != primary.Name {
			weak.Check = f.Check
			list = append(list, weak)
		}

		// The primary gets this advice too, because it is a replica after the next failover.
		lagging := m.Replay
		if lagging.Remedy != "" {
			lagging.Check = f.Check
			list = append(list, lagging)
		}

		byServer[m.Name] = n
		anyReplica = anyReplica || m.Replica
	}
	if !anyReplica {
		list = append(list, store.Finding{
			Check:   "replicas",
			Found:   "no replica that responds is a " + s.primary.Replica,
			Problem: true,
			Remedy:  s.primary.Naming,
		})
	}

	return list
}

func (s *Server) compare(m, primary measured) store.Finding {
	role := s.primary.Replica
	if !m.Replica {
		role = "primary"
	}

	round := func(d time.Duration) time.Duration { return d.Round(100 * time.Microsecond) }
	apart := (m.ahead - primary.ahead).Abs()
	unsure := (m.trip + primary.trip) / 2

	f := store.Finding{Found: fmt.Sprintf("%s, %s, responds in %v; its clock is %v from the primary's (± %v)",
		m.Name, role, round(m.trip), round(apart), round(unsure))}
	if apart-unsure > maxApart {
		f.Remedy = "synchronize the servers' clocks: after a failover, locks expire too early or too late by the difference"
	}
	return f
}
