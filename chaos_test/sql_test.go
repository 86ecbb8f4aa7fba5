package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/chaos_test/internal/check"
	"github.com/aaravsoft/leasehold/chaos_test/internal/history"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// realTimeSetup describes a topology that runs in real time.
type realTimeSetup struct {
	name  string
	open  func(t *testing.T, p profile, seed uint64) topology
	quiet time.Duration // the average time between two faults; zero: the default
	burst int           // see profile
	long  bool          // only in a full run: see package pace
}

var onSingleServer = []realTimeSetup{
	{name: "one server", burst: 12, open: func(t *testing.T, p profile, _ uint64) topology { return newSQLServer(t, p.clients) }},
	{name: "one server with optimized locking, scans and a coarse clock", burst: 12, open: newCoarseSQLServer},
}

var onAvailabilityGroup = []realTimeSetup{
	{name: "synchronous group, confirmed", long: true, burst: 12, open: sqlGroupOf(mssqlsim.Synchronous, byOwner)},
	{name: "asynchronous group, confirmed", burst: 12, open: sqlGroupOf(mssqlsim.Asynchronous, byOwner)},
	{name: "asynchronous group, not confirmed", long: true, burst: 12, open: sqlGroupOf(mssqlsim.Asynchronous, unconfirmed)},
}

func sqlGroupOf(mode mssqlsim.Mode, confirmed confirmation) func(t *testing.T, p profile, seed uint64) topology {
	return func(t *testing.T, p profile, seed uint64) topology {
		return newSQLGroup(t, groupOf{mode, confirmed}, seed, p.clients)
	}
}

// realRun is one run in real time.
type realRun struct {
	topology topology
	seed     uint64
	history  history.History
	err      error
}

// TestFaultsOnSQLServer disturbs the connections and statements of one simulated server, through Microsoft's driver.
func TestFaultsOnSQLServer(t *testing.T) {
	t.Parallel() // with the other tests in real time, because they mostly wait
	runInRealTime(t, onSingleServer, pace.ExhaustiveOrQuick(2, 1), 4)
}

// TestFailoverAndReplicaLagOnSQLServer does the same to a simulated availability group, whose secondaries lag and
// whose primary changes.
func TestFailoverAndReplicaLagOnSQLServer(t *testing.T) {
	t.Parallel()
	runInRealTime(t, onAvailabilityGroup, pace.ExhaustiveOrQuick(2, 1), 4)
}

// requireBatched checks that grants and releases have been sent in batched statements.
func requireBatched(t *testing.T, runs ...history.History) {
	for _, op := range []string{history.Acquire, history.Release} {
		var crowd, timed, shared int
		for _, h := range runs {
			calls, readings := clockReadings(h, op)
			crowd, timed, shared = max(crowd, largestCrowd(h, op)), timed+calls, shared+calls-readings
		}
		// A store sends two statements of one kind at a time. So of four calls, two wait and go together.
		require.GreaterOrEqual(t, crowd, 4, "%s: too few calls were in one store at once", op)
		if op == history.Acquire || timed > 0 { // SQL Server does not return the row of a release
			require.Positive(t, shared, "%s: none of %d calls had the clock reading of another", op, timed)
		}
	}
}

// clockReadings counts the successful calls whose response shows the store's clock, and the different readings of each
// client. A statement reads the clock once for all its calls.
func clockReadings(h history.History, op string) (calls, readings int) {
	type reading struct {
		client string
		now    int64
	}
	seen := map[reading]bool{}
	for _, e := range h.Events {
		if e.Kind == history.Responded && e.Op == op && e.Class == "" && e.Row != nil && e.Row.Left > 0 {
			seen[reading{e.Client, e.Row.Expires.Add(-e.Row.Left).UnixNano()}] = true
			calls++
		}
	}
	return calls, len(seen)
}

// largestCrowd returns the greatest number of successful calls that one client had in its store at once.
func largestCrowd(h history.History, op string) (most int) {
	type call struct {
		client string
		id     int
	}
	succeeded, inStore := map[call]bool{}, map[string]int{}
	for _, e := range h.Events {
		if e.Kind == history.Responded && e.Op == op && e.Class == "" {
			succeeded[call{e.Client, e.ID}] = true
		}
	}
	for _, e := range h.Events {
		switch {
		case !succeeded[call{e.Client, e.ID}]:
		case e.Kind == history.Sent:
			inStore[e.Client]++
			most = max(most, inStore[e.Client])
		case e.Kind == history.Responded:
			inStore[e.Client]--
		}
	}
	return most
}

// runInRealTime runs several runs at the same time, because they mostly wait. It checks them afterwards, because that would
// take processors away from timers. short is the number of seeds without -chaos.duration.
func runInRealTime(t *testing.T, on []realTimeSetup, short, together int) {
	p, seeds := realTimeProfile(), *seedsFlag
	if *durationFlag == 0 {
		seeds = min(seeds, short)
	}
	if !pace.Full() {
		on = slices.DeleteFunc(slices.Clone(on), func(p realTimeSetup) bool { return p.long })
	}
	places := make(chan struct{}, together)
	runs := make([][]realRun, len(on))
	var all sync.WaitGroup
	for i := range runs {
		p := p
		p.quiet, p.burst = cmp.Or(on[i].quiet, p.quiet), on[i].burst
		runs[i] = make([]realRun, seeds)
		for n := range runs[i] {
			places <- struct{}{}
			r := &runs[i][n]
			r.seed = *seedFlag + uint64(n)
			r.topology = on[i].open(t, p, r.seed)
			all.Go(func() {
				defer func() { <-places }()
				r.history, r.err = drive(p, r.seed, r.topology)
			})
		}
	}
	all.Wait()
	test := t.Name()
	var histories []history.History
	for i, topo := range on {
		t.Run(topo.name, func(t *testing.T) { checkRuns(t, test, p, runs[i]) })
		for _, r := range runs[i] {
			histories = append(histories, r.history)
		}
	}
	requireBatched(t, histories...)
}

func checkRuns(t *testing.T, test string, p profile, runs []realRun) {
	total := newSummary()
	for _, r := range runs {
		t.Run(fmt.Sprintf("seed %d", r.seed), func(t *testing.T) {
			require.NoError(t, r.err)
			total.add(r.history, r.topology, check.Branches(r.history), r.topology.ledger().counts())
			report(t, repeatCommand(test, p, r.seed), r.history, checkHistory(t, r.history, p, r.topology.limits()))
		})
	}
	total.log(t)
}
