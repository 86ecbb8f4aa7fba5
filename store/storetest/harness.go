package storetest

import (
	"cmp"
	"database/sql"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Harness says how to open the store under test, and what it supports. Only Open is required.
type Harness struct {
	// Open returns an empty store. Each case opens its own. Close it in t.Cleanup.
	Open func(t *testing.T) store.Store

	// Exec runs one case; nil calls f(t). For a store that works in a synctest bubble, pass synctest.Test.
	Exec func(t *testing.T, f func(t *testing.T))

	// Second opens another client for first's data, as another process would, and closes it in t.Cleanup. If nil, cases
	// with two clients use one store for both.
	Second func(t *testing.T, first store.Store) store.Store

	// Elapse waits until at least d has passed on the store's clock. If nil, it is time.Sleep(d), which is right in a
	// bubble and for a store with a real clock. For a store whose clock can be set, move the clock instead.
	Elapse func(t *testing.T, st store.Store, d time.Duration)

	// StepClock moves the store's clock by d, forward or back, without any time passing. If nil, cases with clock steps
	// are skipped.
	StepClock func(t *testing.T, st store.Store, d time.Duration)

	// Exact says that the store's clock moves only in Elapse and StepClock. Then times can be compared exactly, and a
	// lease can be checked at the moment of its expiry.
	Exact bool

	// Granularity is the resolution of the times in a Lease. Zero means that they are exact.
	Granularity time.Duration

	// Short is the TTL of leases that a case lets expire. No case needs such a lease to be valid at some point. The
	// suite waits for its expiry about 100 times. Default: 20 ms.
	Short time.Duration

	// Slack is added to each wait for an expiry, because two clocks may run at different speeds. Not used if Exact.
	// Default: 2 ms.
	Slack time.Duration

	// Racers is the number of goroutines that compete for a name. Default: 16.
	Racers int

	// Rounds is how often cases that depend on chance are repeated. Default: 20.
	Rounds int

	// PageSize is the number of rows that List reads at a time, or a little more. The suite lists more than two such
	// pages. Default: 100.
	PageSize int

	// CoarseNames says that the collation of the name column ignores case.
	CoarseNames bool

	// NoNUL says that the store cannot keep the character U+0000, and refuses it.
	NoNUL bool

	// NoInspector says that neither the store nor a store that it wraps is a [store.Inspector].
	NoInspector bool

	// Deaf says that Listen does not work on the stores that Open returns.
	Deaf bool

	// Surveys says that the store is a [store.Surveyor]. Only then does the suite check rule S20, and the places that
	// grants leave behind (rule S15).
	Surveys bool

	// Begin begins a transaction on the database of st, in READ COMMITTED. If nil, the cases for a [store.Fencer] are
	// skipped.
	Begin func(t *testing.T, st store.Store) *sql.Tx

	// LockRow lets another session lock the row of a name, as an UPDATE in an open transaction does. unlock ends that
	// transaction. If nil, the cases with a locked row are skipped.
	LockRow func(t *testing.T, st store.Store, name string) (unlock func())

	// OpenReplicated returns an empty store that is a [store.Confirmer]. One of its replicas has the table, and is paused.
	// catchUp lets it apply all that the primary has written, and pauses it again. If nil, Confirm is not checked.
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

// Run checks a store. It is the only function of this package.
func Run(t *testing.T, h Harness) {
	h = h.withDefaults()
	for _, family := range []struct {
		name  string
		cases []testCase
		needs needs // in each case
	}{
		{name: "acquire", cases: acquireCases},
		{name: "expiry", cases: expiryCases},
		{name: "renew", cases: renewCases},
		{name: "release", cases: releaseCases},
		{name: "tokens", cases: tokenCases},
		{name: "batches", cases: batchCases},
		{name: "validation", cases: validationCases},
		{name: "names", cases: nameCases},
		{name: "metadata", cases: metadataCases},
		{name: "inspector", cases: inspectorCases, needs: inspector},
		{name: "concurrency", cases: concurrencyCases},
		{name: "waiting", cases: waitingCases, needs: queuer},
		{name: "finish", cases: finishCases, needs: finisher},
		{name: "jobs", cases: jobCases},
		{name: "listen", cases: listenCases},
		{name: "survey", cases: surveyCases, needs: surveyor},
		{name: "passing on", cases: passCases, needs: passer},
		{name: "fence", cases: fenceCases, needs: fencer},
		{name: "locked row", cases: lockedCases, needs: rowLocks},
	} {
		t.Run(family.name, func(t *testing.T) {
			for _, c := range family.cases {
				c.needs |= family.needs
				t.Run(c.name, func(t *testing.T) { c.runIn(t, h) })
			}
		})
	}
	t.Run("confirm", func(t *testing.T) { confirms(t, h) })
}

// needs says which abilities a case needs.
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
	passer
	fencer
	rowLocks
)

type testCase struct {
	name  string
	needs needs
	run   func(s *suite)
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
	h.Exec(t, func(t *testing.T) {
		st := h.Open(t)
		q, ok := store.As[store.Queuer](st)
		c.skipIf(t, queuer, !ok || !q.Queues(), "the store is not a store.Queuer")
		_, ok = store.As[store.Finisher](st)
		c.skipIf(t, finisher, !ok, "the store is not a store.Finisher")
		_, ok = store.As[store.Notifier](st)
		c.skipIf(t, notifier, !ok, "the store is not a store.Notifier")
		p, ok := st.(store.Passer)
		c.skipIf(t, passer, !ok || !p.Passes(st), "the store is not a store.Passer")
		c.run(&suite{T: t, h: h, st: st})
	})
}

// skipIf skips a case that needs an ability which is missing.
func (c testCase) skipIf(t *testing.T, ability needs, missing bool, reason string) {
	if c.needs&ability != 0 && missing {
		t.Skip(reason)
	}
}
