package storetest

import (
	"cmp"
	"database/sql"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/store"
)

// Harness says how to open the store under test, and what it supports. Open is required, and so is NoInspector if the
// store is not a [store.Inspector].
type Harness struct {
	// Open returns an empty store, and closes it in t.Cleanup. The suite calls it for each run of a test case.
	Open func(t *testing.T) store.Store

	// Exec runs one test case. If it is nil, the suite calls f(t). For a store that works in a testing/synctest bubble,
	// set it to synctest.Test.
	Exec func(t *testing.T, f func(t *testing.T))

	// Second opens another store on the same data as first, as another process would, and closes it in t.Cleanup. If it
	// is nil, the cases that need two clients use the same store for both.
	Second func(t *testing.T, first store.Store) store.Store

	// Elapse waits until at least d has passed on the store's clock. If it is nil, the suite calls time.Sleep, which is
	// right in a synctest bubble and for a store with a real clock. If the store's clock can be set, move the clock
	// instead.
	Elapse func(t *testing.T, st store.Store, d time.Duration)

	// StepClock moves the store's clock forward or back by d without any time passing. If it is nil, the cases that
	// step the clock are skipped.
	StepClock func(t *testing.T, st store.Store, d time.Duration)

	// Exact says that the store's clock moves only in Elapse and StepClock. The suite can then compare times exactly,
	// and check a lease at the very moment of its expiry.
	Exact bool

	// Granularity is the resolution of the times in a Lease. Zero means that they are exact.
	Granularity time.Duration

	// Short is the TTL of the leases that a case lets expire. It can be shorter than a round trip, because no case
	// relies on such a lease being live. The suite waits for about 100 of these expiries. The default is 20 ms.
	Short time.Duration

	// Slack is added to each wait for an expiry, because the clocks of the test and the database may run at different
	// speeds. It is not used if Exact is set. The default is 2 ms.
	Slack time.Duration

	// Racers is the number of goroutines that compete for a name. The default is 16.
	Racers int

	// Rounds is how often cases that depend on chance are repeated. The default is 20.
	Rounds int

	// PageSize is the number of rows that List reads at a time, or a little more. The suite creates enough rows for
	// more than two pages. The default is 100.
	PageSize int

	// CoarseNames says that the collation of the name column ignores case.
	CoarseNames bool

	// NoNUL says that the store cannot store the character U+0000, and rejects it.
	NoNUL bool

	// NoInspector says that neither the store nor a store that it wraps is a [store.Inspector].
	NoInspector bool

	// Deaf says that Listen does not work on the stores that Open returns.
	Deaf bool

	// Surveys says that the store is a [store.Surveyor]. Only then does the suite check Survey, and the next-waiter
	// rows that names share or that a grant has left behind.
	Surveys bool

	// Begin begins a READ COMMITTED transaction in the database of st. If it is nil, the cases for a [store.Fencer] are
	// skipped.
	Begin func(t *testing.T, st store.Store) *sql.Tx

	// LockRow locks the row of a name from another connection, as an UPDATE in an open transaction does, until unlock
	// is called. If it is nil, the cases with a locked row are skipped.
	LockRow func(t *testing.T, st store.Store, name string) (unlock func())

	// OpenReplicated returns an empty store that is a [store.Confirmer]. One of its replicas must have the table and be
	// paused. catchUp lets that replica apply everything that the primary has written, and then pauses it again. If
	// OpenReplicated is nil, Confirm is not checked.
	OpenReplicated func(t *testing.T) (st store.Store, catchUp func())
}

func (h Harness) withDefaults() Harness {
	h.Short = cmp.Or(h.Short, 20*time.Millisecond)
	h.Slack = cmp.Or(h.Slack, 2*time.Millisecond)
	h.Racers = cmp.Or(h.Racers, 16)
	h.Rounds = cmp.Or(h.Rounds, 20)
	h.PageSize = cmp.Or(h.PageSize, 100)
	if h.Exec == nil {
		h.Exec = func(t *testing.T, f func(t *testing.T)) { f(t) }
	}
	if h.Elapse == nil {
		h.Elapse = func(_ *testing.T, _ store.Store, d time.Duration) { time.Sleep(d) }
	}
	if h.Second == nil {
		h.Second = func(_ *testing.T, first store.Store) store.Store { return first }
	}
	return h
}

// Run runs the whole suite against the store that h describes, with one subtest for each case.
func Run(t *testing.T, h Harness) {
	h = h.withDefaults()
	for _, family := range []struct {
		name  string
		cases []testCase
		needs needs // what every case of the family needs

		methodsOnly bool
	}{
		{name: "acquire", cases: acquireCases},
		{name: "expiry", cases: expiryCases},
		{name: "renew", cases: renewCases, methodsOnly: true},
		{name: "release", cases: releaseCases},
		{name: "tokens", cases: tokenCases},
		{name: "batches", cases: batchCases, methodsOnly: true},
		{name: "validation", cases: validationCases},
		{name: "names", cases: nameCases},
		{name: "metadata", cases: metadataCases},
		{name: "inspector", cases: inspectorCases, needs: inspector, methodsOnly: true},
		{name: "concurrency", cases: concurrencyCases},
		{name: "mixed calls", cases: mixedCases, methodsOnly: true},
		{name: "waiting", cases: waitingCases, needs: queuer},
		{name: "finish", cases: finishCases, needs: finisher},
		{name: "jobs", cases: jobCases},
		{name: "listen", cases: listenCases},
		{name: "survey", cases: surveyCases, needs: surveyor, methodsOnly: true},
		{name: "handoff", cases: handoffCases, needs: handoffs},
		{name: "fence", cases: fenceCases, needs: fencer},
		{name: "locked row", cases: lockedCases, needs: rowLocks},
	} {
		t.Run(family.name, func(t *testing.T) {
			for _, c := range family.cases {
				c.needs |= family.needs
				c.methodsOnly = c.methodsOnly || family.methodsOnly
				t.Run(c.name, func(t *testing.T) { c.runIn(t, h) })
			}
		})
	}
	t.Run("confirm", func(t *testing.T) { confirms(t, h) })
}

// needs is the set of optional features that a case needs from the store or the harness.
type needs uint16

const (
	inspector needs = 1 << iota
	steps
	exact
	exactNames
	queuer
	finisher
	notifier
	surveyor
	handoffs
	fencer
	rowLocks
)

type testCase struct {
	name  string
	needs needs
	run   func(s *suite)

	methodsOnly bool // the case is about calls that never reach a store through its starter
}

func (c testCase) runIn(t *testing.T, h Harness) {
	c.skipIf(t, inspector, h.NoInspector, "Harness.NoInspector")
	c.skipIf(t, steps, h.StepClock == nil, "no Harness.StepClock")
	c.skipIf(t, exact, !h.Exact, "not Harness.Exact")
	c.skipIf(t, notifier, h.Deaf, "Harness.Deaf")
	c.skipIf(t, surveyor, !h.Surveys, "not Harness.Surveys")
	c.skipIf(t, fencer, h.Begin == nil, "no Harness.Begin")
	c.skipIf(t, rowLocks, h.LockRow == nil, "no Harness.LockRow")
	c.skipIf(t, exactNames, h.CoarseNames, "Harness.CoarseNames")
	hasStarter := false
	h.Exec(t, func(t *testing.T) {
		st := h.Open(t)
		q, ok := store.As[store.Queuer](st)
		c.skipIf(t, queuer, !ok || !q.Queues(), "the store is not a store.Queuer")
		_, ok = store.As[store.Finisher](st)
		c.skipIf(t, finisher, !ok, "the store is not a store.Finisher")
		_, ok = store.As[store.Notifier](st)
		c.skipIf(t, notifier, !ok, "the store is not a store.Notifier")
		p, ok := st.(store.Passer)
		c.skipIf(t, handoffs, !ok || !p.Passes(st), "the store is not a store.Passer")
		hasStarter = call.HasStarter(st)
		c.run(newSuite(t, h, st, methods))
	})
	// An uncontended lock reaches the stores of this module through their starter, and not through their methods.
	if hasStarter && !c.methodsOnly {
		t.Run("starter", func(t *testing.T) {
			h.Exec(t, func(t *testing.T) { c.run(newSuite(t, h, h.Open(t), callpath.ViaStarter)) })
		})
	}
}

// skipIf skips a case that needs an optional feature that is missing.
func (c testCase) skipIf(t *testing.T, ability needs, missing bool, reason string) {
	if c.needs&ability != 0 && missing {
		t.Skip(reason)
	}
}
