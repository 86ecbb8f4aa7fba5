package mysql

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/server"
)

// How long commits stop when a node dies, in addition to the configured time for which the other nodes wait for it.
const (
	galeraRegroups = 3 * time.Second
	groupRegroups  = 9 * time.Second // this includes 5 s until the group suspects the member

	// Unless the expel timeout is 0, a group checks its suspected members only this often.
	expelRound = 15 * time.Second
)

// quorum implements [server.Primary.Quorum]. It leaves out what this user cannot read.
func (s *Store) quorum(ctx context.Context) *server.Quorum {
	const op = "read the settings of the cluster"
	kind := s.seen.load()
	switch kind { //nolint:exhaustive // the others have no quorum
	case galera:
		options, _ := s.pairs(ctx, op, "SELECT 'all', @@wsrep_provider_options")
		status, _ := s.pairs(ctx, op, "SHOW STATUS LIKE 'wsrep_cluster_size'")
		return galeraQuorum(options["all"], status["wsrep_cluster_size"])
	case onePrimary, severalPrimaries:
		v, _ := s.pairs(ctx, op, "SHOW VARIABLES LIKE 'group_replication_member_expel_timeout'")
		q := groupQuorum(kind, v["group_replication_member_expel_timeout"])
		_, err := s.pairs(ctx, op, membersSQL)
		if number(err) == denied {
			q.Topology.Remedy = "grant this user SELECT on performance_schema.replication_group_members, " +
				"so that the store can tell the group from a member that was bootstrapped beside it"
		}
		return q
	}
	return nil
}

var (
	suspectTimeout = regexp.MustCompile(`evs\.suspect_timeout = PT(\w[\w.]*)`)
	ignoresSplit   = regexp.MustCompile(`pc\.ignore_(sb|quorum) = (?i:true|yes|on|1)`)
)

func galeraQuorum(options, size string) *server.Quorum {
	q := &server.Quorum{
		Writers: true,
		Faster:  "lower evs.suspect_timeout in wsrep_provider_options",
		Topology: store.Finding{
			Found: fmt.Sprintf("a Galera cluster of size %s: "+
				"while a majority is left, a failover loses a lock only if Galera loses a commit", size),
		},
	}

	if match := suspectTimeout.FindStringSubmatch(options); match != nil {
		if wait, err := time.ParseDuration(strings.ToLower(match[1])); err == nil {
			q.Failover = wait + galeraRegroups
		}
	}

	if match := ignoresSplit.FindStringSubmatch(options); match != nil {
		q.Topology.Found = "a Galera cluster in which nodes without a majority go on writing: " +
			"after a split, both sides grant the same locks"
		q.Topology.Remedy = "set pc.ignore_" + match[1] + " = false in wsrep_provider_options"
		q.Topology.Problem = true
	} else if size == "1" || size == "2" {
		q.Topology.Remedy = "run three nodes, or two and an arbitrator: with fewer, a node that dies stops all locks"
	}
	return q
}

func groupQuorum(kind cluster, expelTimeout string) *server.Quorum {
	q := &server.Quorum{
		Writers:  kind == severalPrimaries,
		Failover: groupRegroups,
		Faster:   "set group_replication_member_expel_timeout = 0",
	}

	primaries := "several primaries"
	if kind == onePrimary {
		primaries = "one primary"
		// The others elect a primary only when they have expelled the old one.
		if seconds, _ := strconv.Atoi(expelTimeout); seconds > 0 {
			q.Failover += time.Duration(seconds)*time.Second + expelRound
		}
	}

	q.Topology.Found = "a group with " + primaries + ": while a majority is left, a failover loses no lock"
	return q
}
