package chaos

import (
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// failoverProfile is the profile of a service whose database fails over frequently.
func failoverProfile() profile {
	p := defaultProfile()
	p.work, p.quiet, p.breaks = 1.5, 400*time.Millisecond, 0
	return p
}

// TestFailoverAndReplicaLag checks that a lock never has two holders if all three nodes confirm each lease, although
// replicas lag and failovers lose commits.
func TestFailoverAndReplicaLag(t *testing.T) {
	total := newSummary(
		"a lock was broken by an operator",            // no operator in these runs
		"a guard was lost: another owner had the row", // the trust window usually ends first
		check.Kept, check.HandedOff,
	)
	for seed := range seedsUntil(t, seedCount(), total.allTested) {
		runFailovers(t, byOwner, seed, total)
	}
	total.log(t)
	total.assertAllTested(t)
}

// TestFailoverWithoutConfirmation checks that two holders overlap for no longer than the split brain plus the old
// holder's trust window.
func TestFailoverWithoutConfirmation(t *testing.T) {
	t.Log("overlaps are expected here, because no replica confirms the leases; the test limits their length")
	total := newSummary()
	for seed := range seedsUntil(t, seedCount(), total.hasOverlap) {
		runFailovers(t, unconfirmed, seed, total)
	}
	total.log(t)
	total.assertOverlap(t)
}

// runFailovers runs and checks one seed on a group of three nodes.
func runFailovers(t *testing.T, how confirmation, seed uint64, total *summary) {
	p := failoverProfile()
	var topo topology
	h, l := runInFakeTime(t, p, seed, func() topology {
		topo = newGroup(how, seed, p.clients)
		return topo
	})
	total.add(h, topo, check.Branches(h))
	report(t, repeatCommand(t.Name(), p, seed), h, checkHistory(t, h, p, l))
}

// confirmations are plausible but wrong ways to confirm a lease.
var confirmations = []struct {
	flaw   flaw
	how    confirmation
	caught []string
}{
	{"no confirmation under a failover that loses changes", unconfirmed, []string{check.OneHolder, check.Tokens}},
	{"confirmation of acquisitions only", grantsOnly, []string{check.OneHolder}},
	{"confirmation by row version", byRowVersion, []string{check.OneHolder}},
	{"confirmation by one replica of two", byOneReplica, []string{check.OneHolder}},
	{"confirmation by secondaries only", secondariesAreAll, []string{check.OneHolder}},
}

func TestConfirmations(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for _, v := range confirmations {
		t.Run(string(v.flaw), func(t *testing.T) {
			huntFor(t, v.flaw, v.caught, func(seed uint64) (history.History, profile, limits) {
				p := failoverProfile()
				h, l := runInFakeTime(t, p, seed, func() topology { return newGroup(v.how, seed, p.clients) })
				l.overlap, l.unordered = 0, false
				return h, p, l
			})
		})
	}
}
