package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// setWorld gives a Set random callers and responses, and checks each plan.
type setWorld struct {
	*testing.T
	*rand.Rand
	set     *Set
	now     time.Time
	plan    Plan
	healthy bool // from now on all names are free, and the store responds

	waiting   []*Caller
	responses []func()      // the responses to the requests in flight
	unlocks   []func()      // of the names that are held
	open      map[*Bid]bool // the bids that are neither granted nor given up; true: in flight
}

// TestSetSurvivesAnyOrderOfEvents checks that no owner ID is forgotten or used twice, that no caller is left without a
// timer or a request, and that all callers are served when the store is healthy again.
func TestSetSurvivesAnyOrderOfEvents(t *testing.T) {
	for seed := range 300 {
		var names []string
		for i := range []int{1, 3, 20}[seed%3] {
			names = append(names, fmt.Sprintf("%02d", i))
		}
		w := &setWorld{T: t, Rand: rand.New(rand.NewPCG(uint64(seed), 0)), set: NewSet(names, seed%5 > 0, &NameOrder{Rotate: seed%2 == 0}, rand.New(rand.NewPCG(uint64(seed), 1))), now: time.Unix(1e9, 0), open: map[*Bid]bool{}}
		for range 300 {
			w.disturb()
			w.next()
		}
		w.healthy = true
		for limit := w.now.Add(time.Minute); !w.plan.Done; w.next() {
			if !w.runOne(&w.responses) && !w.runOne(&w.unlocks) {
				require.WithinRange(t, w.plan.At, w.now, limit, "seed %d", seed)
				w.now = w.plan.At
			}
		}
		require.Zero(t, len(w.waiting)+len(w.open)+len(w.responses)+len(w.unlocks), "seed %d", seed)
	}
}

func (w *setWorld) disturb() {
	switch w.IntN(12) {
	case 0, 1:
		c := &Caller{Claim: Claim{TTL: time.Duration(w.IntN(2))}, Grace: time.Second}
		if w.IntN(2) == 0 {
			c.Until = w.now.Add(time.Duration(w.IntN(2)) * time.Second)
		}
		w.waiting = append(w.waiting, c)
		w.set.Join(w.now, c)
	case 2:
		if len(w.waiting) > 0 {
			w.set.Leave(w.waiting[0])
			w.served(w.waiting[0])
		}
	case 3:
		w.runOne(&w.unlocks)
	case 4:
		w.set.ReleasedElsewhere(w.now, "")
	case 5, 6:
		w.now = w.now.Add(time.Duration(w.IntN(400)) * time.Millisecond)
	default:
		w.runOne(&w.responses)
	}
}

func (w *setWorld) runOne(list *[]func()) bool {
	if len(*list) == 0 {
		return false
	}
	i := w.IntN(len(*list))
	(*list)[i]()
	*list = slices.Delete(*list, i, i+1)
	return true
}

func (w *setWorld) check(ok bool, rule string) {
	if !ok {
		w.Fatalf("%s: %+v\n%+v", rule, w.plan, w.set)
	}
}

func (w *setWorld) served(callers ...*Caller) {
	for _, c := range callers {
		i := slices.Index(w.waiting, c)
		w.check(i >= 0, "a caller gets one result")
		w.waiting = slices.Delete(w.waiting, i, i+1)
	}
}

func (w *setWorld) next() {
	w.plan = w.set.Next(w.now)
	w.served(w.plan.Over...)
	for _, b := range w.plan.GiveUp {
		inFlight, open := w.open[b]
		w.check(open && !inFlight, "a bid is given up once, after its response")
		delete(w.open, b)
		b.Name = ""
	}
	if b := w.plan.Ask; b != nil {
		w.check(b.Name != "" && b.granted.IsZero() && !w.open[b], "a bid is sent only while it is open, one request at a time")
		w.open[b] = true
		w.responses = append(w.responses, func() { w.respond(b) })
	}
	if w.plan.Survey {
		w.responses = append(w.responses, w.survey)
	}
	if w.plan.Survey || w.plan.Ask != nil {
		w.check(len(w.responses) <= len(w.set.names)+1, "one request for each name, and one survey")
		w.next()
	}
	w.check(w.set.leaving == nil || w.set.leaving != w.set.waiting.bid, "no cleanup is awaited for the waiting bid")
	w.check(w.set.flight.count()+1 >= len(w.set.bids), "each request is counted once")
	w.check(w.plan.At.IsZero() || w.plan.At.After(w.now), "a timer is set for the future")
	w.check(len(w.waiting) == 0 || len(w.responses) > 0 || !w.plan.At.IsZero() || w.set.Full(), "a waiting caller is not forgotten")
}

func (w *setWorld) lease(name string) store.Lease {
	return store.Lease{Name: name, Owner: "other", Acquired: w.now, Expires: w.now.Add(time.Hour), Left: time.Hour}
}

func (w *setWorld) survey() {
	switch names := w.set.names; {
	case w.healthy || w.IntN(3) == 0:
		w.set.Surveyed(w.now, store.Survey{Free: slices.Repeat(names, 2)})
	case w.IntN(5) == 0:
		w.set.SurveyFailed(w.now, 0)
	default:
		w.set.Surveyed(w.now, store.Survey{Latest: w.lease(names[w.IntN(len(names))]), Left: time.Hour})
	}
}

func (w *setWorld) respond(b *Bid) {
	if w.open[b] = false; w.IntN(4) == 0 {
		w.set.Confirming(b)
	}
	switch n := w.IntN(16); {
	case w.healthy || n < 4:
		if c := w.set.Granted(w.now, b); c != nil {
			w.check(c.Claim == b.Claim, "a caller gets the claim that it has asked for")
			w.served(c)
			delete(w.open, b)
			w.unlocks = append(w.unlocks, func() { w.set.Released(w.now, b) })
		}
	case n == 4:
		w.set.Busy(w.now, b)
	case n == 5:
		w.set.Failed(w.now, b, 0)
	case n == 6:
		w.set.Unusable(w.now, b)
	case n == 7:
		w.served(w.set.FailedForGood(b)...)
	case n == 8:
		w.set.Canceled(w.now, b)
	default:
		w.set.Refused(w.now, b, &store.HeldError{Lease: w.lease(b.Name), Next: b.Waits && n%2 == 0, Again: time.Second})
	}
}
