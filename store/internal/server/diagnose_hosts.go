package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

// Host is one of several hosts of a connection string, opened for a diagnosis. It accepts a server in any role.
type Host struct {
	Node
	Identify func(context.Context) (Identity, error)
	Address  string
}

// Identity is a server's place in its cluster.
type Identity struct {
	hosts.Node

	// SyncStandbys is the number of standbys that PostgreSQL's synchronous_standby_names requires for a commit. On a
	// standby it takes effect after a promotion.
	SyncStandbys int
}

// examined is what a host has reported.
type examined struct {
	measured
	identity Identity
	address  string
	err      error
}

// hostTimeout is how long a host may take to describe itself. A frozen host must not use up the time of all checks.
const hostTimeout = 10 * time.Second

// examineAll asks all hosts at once, and closes them.
func examineAll(ctx context.Context, listed []Host) []examined {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()

	all := make([]examined, len(listed))
	var wg sync.WaitGroup
	for i, host := range listed {
		wg.Go(func() {
			defer host.Close()
			e := &all[i]
			e.address = host.Address
			e.measured, e.err = measure(ctx, host)
			if e.err == nil {
				e.identity, e.err = host.Identify(ctx)
			}
		})
	}
	wg.Wait()
	return all
}

// diagnoseUnusableHosts describes the hosts when the store could not connect to any of them. It returns nothing if none
// responds, because the error of the connection has said that already.
func (s *Server) diagnoseUnusableHosts(ctx context.Context) []store.Finding {
	if s.primary.Hosts == nil {
		return nil
	}

	all := examineAll(ctx, s.primary.Hosts())
	first := slices.IndexFunc(all, func(h examined) bool { return h.err == nil })
	if first < 0 {
		return nil
	}

	topology := store.Finding{
		Check: "topology",
		Found: "the store uses none of the hosts; clocks are compared with " + all[first].address,
	}
	return append([]store.Finding{topology}, s.diagnoseHosts(all, &all[first].measured)...)
}

// diagnoseHosts returns a finding for each host. It compares the hosts with each other, and not with the host in use,
// because the store's choice proves nothing about which primary the operator wants.
func (s *Server) diagnoseHosts(all []examined, clock *measured) (list []store.Finding) {
	for _, host := range all {
		check := "host " + host.address
		if host.err != nil {
			f := servererr.FailedCheck(check, host.err)
			f.Problem = false // locks work without it
			list = append(list, f)
			continue
		}

		f := s.compare(host.measured, *clock)
		f.Check = check
		if facts := host.identity.String(); facts != "" {
			f.Found += "; " + facts
		}
		if conflict := findConflict(host, all); conflict.Found != "" {
			f.Found += "; " + conflict.Found
			f.Remedy = conflict.Remedy
			f.Problem = conflict.Problem
		}

		list = append(list, f)
	}
	return list
}

// findConflict returns what is wrong with a host in view of the others, or the zero Finding.
func findConflict(host examined, all []examined) store.Finding {
	n := host.identity
	primaries := func(matches func(other Identity) bool) string {
		var addresses []string
		for _, other := range all {
			if other.err == nil && other.identity.Role == hosts.Primary && matches(other.identity) {
				addresses = append(addresses, other.address)
			}
		}
		return strings.Join(addresses, ", ")
	}

	switch n.Role {
	case hosts.Outsider:
		return store.Finding{
			Found:   "it is writable although it is not a member",
			Remedy:  OutsiderRemedy,
			Problem: true,
		}
	case hosts.Replica:
		foreign := primaries(func(p Identity) bool { return p.IsForeign(n.Node) })
		if foreign != "" {
			return store.Finding{
				Found:  "it belongs to another system than " + foreign,
				Remedy: "list only the nodes of one cluster in the connection string",
			}
		}

		synchronous := primaries(func(p Identity) bool { return p.SyncStandbys > 0 })
		if n.SyncStandbys == 0 && synchronous != "" {
			return store.Finding{
				Found: "its synchronous_standby_names is empty, so after a promotion it would commit without a standby",
				Remedy: "set synchronous_standby_names on every node, " +
					"with the application_name of each node that can be promoted, " +
					"unless a manager such as Patroni sets it at the promotion; " +
					"with only two nodes, all commits then wait while either is down, even after a promotion",
			}
		}
	case hosts.Primary:
		// Only a majority proves which primary is the right one. A later timeline does not, because an accidental
		// promotion starts one too.
		isRival := func(p Identity) bool { return !p.SharesLocks(n.Node, len(all)) }
		majority := primaries(func(p Identity) bool { return isRival(p) && p.HasMajority(len(all)) })
		rivals := primaries(isRival)
		outvotesRivals := n.HasMajority(len(all)) && majority == ""
		outvoted := majority != "" && !n.HasMajority(len(all))

		switch {
		case rivals == "", outvotesRivals:
		case outvoted:
			return store.Finding{
				Found:   "split brain: it is separate from " + majority + ", which are the majority",
				Problem: true,
				Remedy:  "stop this node, and let it rejoin the cluster",
			}
		default:
			return store.Finding{
				Found:   "split brain: it is a primary, and independent of " + rivals,
				Remedy:  hosts.SplitBrainRemedy,
				Problem: true,
			}
		}
	}

	return store.Finding{}
}

// OutsiderRemedy says what to do about a writable node that is configured for a cluster but runs outside it.
const OutsiderRemedy = "let the node rejoin its cluster; if it has left for good, remove its cluster settings, " +
	"or add require-cluster=false to leasehold's connection string, but not to the one for sql.Open"

// diagnoseMembership warns if the server in use is outside its cluster. Only a connection string with one host allows that.
func diagnoseMembership(inUse Identity) []store.Finding {
	if inUse.Role != hosts.Outsider {
		return nil
	}
	return []store.Finding{{
		Check:  "membership",
		Remedy: OutsiderRemedy,
		Found:  "the server is configured for a cluster but runs outside it, so other nodes can grant the same locks",
	}}
}

// missingStandbys returns the finding for a primary that lacks its quorum.
func missingStandbys(inUse Identity) store.Finding {
	return store.Finding{
		Check: "quorum",
		Found: fmt.Sprintf("the server cannot commit: commits would wait for standbys that are not connected "+
			"(%d required, %d connected)", inUse.SyncStandbys, inUse.Followers),
		Remedy:  "start the standbys in synchronous_standby_names, or connect to the working primary",
		Problem: true,
	}
}

// diagnoseQuorumSize checks that the nodes cannot form two groups that both commit. Each group needs a primary and k
// standbys, so there must be fewer than 2k + 2 nodes.
func diagnoseQuorumSize(inUse Identity, listed []examined) []store.Finding {
	k := inUse.SyncStandbys
	if k == 0 {
		return nil
	}

	servers := map[string]bool{}
	for _, host := range listed {
		if host.err != nil {
			servers[host.address] = true
			continue
		}
		servers[host.identity.Server] = true // two hosts may lead to one server
		if host.identity.SyncStandbys > 0 {
			k = min(k, host.identity.SyncStandbys)
		}
	}

	nodes := max(len(servers), 1+inUse.Followers)
	f := store.Finding{Check: "quorum", Found: fmt.Sprintf("a commit needs %d of %d nodes", k+1, nodes)}
	if 2*k+2 <= nodes {
		f.Found += ", so an old and a new primary can both commit"
		f.Remedy = fmt.Sprintf("use ANY %d in synchronous_standby_names on every node, or list in it only %d nodes, "+
			"and never promote another one", nodes/2, 2*k+1)
	}

	return []store.Finding{f}
}
