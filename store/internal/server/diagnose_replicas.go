package server

import (
	"context"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// Description is what a node says about itself.
type Description struct {
	Name       string // identifies it
	Replica    bool   // it is not a primary
	Writer     bool   // it is one of several nodes of a cluster that write
	Now        time.Time
	Connection store.Finding // what it means to have this node as the primary
	Durability store.Finding // whether a crash of this node can lose commits; zero if that is a setting of the database
}

// measured is a description with the node's clock.
type measured struct {
	Description
	ahead time.Duration // how far its clock is ahead of this machine's
	trip  time.Duration // the round trip; half of it is the possible error of ahead
}

func measure(ctx context.Context, n Node) (m measured, err error) {
	for range 2 { // the first answer may include the time for a login
		sent := time.Now()
		if m.Description, err = n.Describe(ctx); err != nil {
			return m, err
		}
		m.trip = time.Since(sent)
		m.ahead = m.Now.Sub(sent.Add(m.trip / 2))
	}
	return m, nil
}

// maxApart is the accepted difference between the clocks of two servers. The default margin of a lock is 3 s.
const maxApart = 500 * time.Millisecond

// diagnoseReplicas checks whether the nodes can confirm leases, and compares their clocks with the primary's.
func (s *Server) diagnoseReplicas(ctx context.Context, primary measured) (list []store.Finding) {
	answered := map[string]Replica{}
	replica := false
	for _, n := range s.replicas {
		m, err := measure(ctx, n)
		if err == nil {
			_, err = n.Look(ctx, []store.Lease{{Name: "leasehold doctor", Owner: "doctor"}}, false)
		}
		if err != nil {
			list = append(list, servererr.FailedCheck("replica "+n.Address, err))
			continue
		}
		f := s.compare(m, primary)
		f.Check = "replica " + n.Address
		if other, twice := answered[m.Name]; twice {
			f.Found += "; it also answers as " + other.Address
			f.Remedy, f.Problem = s.primary.Naming, true
		}
		list = append(list, f)
		if weak := m.Durability; weak.Remedy != "" && m.Name != primary.Name { // what it has confirmed may not be on its disk
			weak.Check = f.Check
			list = append(list, weak)
		}
		answered[m.Name] = n
		replica = replica || m.Replica
	}
	if !replica {
		list = append(list, store.Finding{Check: "replicas", Found: "no replica that answers is a " + s.primary.Replica, Problem: true, Remedy: s.primary.Naming})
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
	f := store.Finding{Found: fmt.Sprintf("%s, %s, answers in %v; its clock is %v from the primary's (± %v)",
		m.Name, role, round(m.trip), round(apart), round(unsure))}
	if apart-unsure > maxApart {
		f.Remedy = "synchronise the clocks of the servers: when another one decides, locks end early or late by the difference"
	}
	return f
}
