package queue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
)

var start = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

const grace = time.Second

// world is a queue with its callers, a store and a clock. Each step checks the rules that must always hold.
type world struct {
	q    *Queue
	now  time.Time
	sent Claim // the claim that was sent with the current owner ID, or zero
	over bool  // the owner ID was granted, and must not be sent again
	next Step
	past *past
}

// past is the list of events so far, latest first. Worlds that branch off share it.
type past struct {
	what   string
	now    time.Time
	next   Step
	before *past
}

func (w *world) note(what string) { w.past = &past{what, w.now, w.next, w.past} }

func (w *world) clone() *world {
	c := *w
	q := *w.q
	q.Callers = Callers{}
	for _, caller := range w.q.list() {
		copied := *caller
		q.joins = caller.number - 1
		q.Callers.Join(caller.joined, &copied)
		if caller == q.asker {
			q.asker = &copied
		}
	}
	q.joins, q.asked = w.q.joins, w.q.asked
	c.q = &q
	return &c
}

// list returns the callers in order.
func (l *Callers) list() (all []*Caller) {
	var walk func(*node)
	walk = func(n *node) {
		if n != nil {
			walk(n.left)
			all = append(all, n.caller)
			walk(n.right)
		}
	}
	walk(l.all)
	return all
}

func (c *Caller) timeUp(now time.Time) bool { return !c.Until.IsZero() && !now.Before(c.Until) }

func (w *world) check(ok bool, rule string) {
	if ok {
		return
	}
	var story []string
	for p := w.past; p != nil; p = p.before {
		story = append(story, fmt.Sprintf("%v: %s → %+v", p.now.Sub(start), p.what, p.next))
	}
	slices.Reverse(story)
	panic(rule + "\n" + strings.Join(story, "\n"))
}

// look calls Next until there is nothing more to do now, and does what it says, like package mutex.
func (w *world) look() {
	for range 3 {
		before := w.q.list()
		state, asked := w.q.state, w.q.asked
		w.next = w.q.Next(w.now)
		for _, c := range w.next.Over {
			w.check(c.timeUp(w.now), "a caller stays until its wait is over")
			i := slices.Index(before, c)
			ahead := slices.ContainsFunc(before[:i], func(c *Caller) bool { return !c.timeUp(w.now) })
			w.check(state == held || c.number <= asked && state == idle || ahead && state == idle || !w.now.Before(c.Until.Add(c.Grace)),
				"a caller stays until the store has responded, unless others would get the name first, or Grace is over")
		}
		w.check(w.q.count()+len(w.next.Over) == len(before), "every caller is still in the queue or was returned")
		for _, c := range w.q.list() {
			w.check(!c.timeUp(w.now) || w.now.Before(c.Until.Add(c.Grace)), "no caller waits longer than Grace")
		}
		w.note("next")
		switch w.next.Do {
		case Ask:
			w.check(state == idle, "one request at a time, and none while the name is held")
			w.check(w.sent == Claim{} || w.sent == w.next.Claim, "all requests with an owner id have the same claim")
			w.check(!w.over, "an owner id that was granted is not sent again")
			w.check(w.next.Waited >= 0, "Waited")
			w.sent = w.next.Claim
		case CleanUp:
			w.check(state == idle && w.sent != Claim{}, "only an owner id that was sent is cleaned up")
		case Done:
			w.check(w.q.count() == 0 && w.q.state == idle && w.sent == Claim{}, "Done only when all is done")
		case Cancel:
			w.check(state == asking && !slices.Contains(w.q.list(), w.q.asker), "a request is canceled only after its caller has left")
		case Wait:
			w.check(w.q.state != idle || w.next.At.After(w.now), "while a caller waits, Next says when to call it again")
		}
		if w.next.Do != Wait || len(w.next.Over) == 0 {
			return
		}
	}
}

// event is something that can happen. It returns false if it cannot happen now.
type event struct {
	name string
	do   func(w *world) bool
}

func refusal(now time.Time, next bool, again time.Duration) *store.HeldError {
	l := store.Lease{Owner: "other", Acquired: now.Add(-time.Second), Expires: now.Add(time.Minute), Left: time.Minute}
	return &store.HeldError{Lease: l, Next: next, Again: again}
}

func events() []event {
	join := func(name string, c Caller) event {
		return event{name, func(w *world) bool {
			if w.q.count() >= 3 {
				return false
			}
			if c.Until.IsZero() && c.Grace > 0 { // already over
				c.Until = w.now
			}
			if c.Ends.IsZero() && c.Claim.Metadata == "short" {
				c.Ends = w.now.Add(10 * time.Millisecond)
			}
			copied := c
			w.q.Join(w.now, &copied)
			return true
		}}
	}
	respond := func(name string, f func(w *world)) event {
		return event{name, func(w *world) bool {
			if w.q.state != asking {
				return false
			}
			w.now = w.now.Add(time.Millisecond)
			f(w)
			return true
		}}
	}
	return []event{
		join("a waiter", Caller{Claim: Claim{TTL: 1}}),
		join("a try", Caller{Claim: Claim{TTL: 1}, Grace: grace}),
		join("a try with another TTL", Caller{Claim: Claim{TTL: 2}, Grace: grace}),
		join("a waiter with little time", Caller{Claim: Claim{TTL: 2, Metadata: "short"}}),
		{"the first one leaves", func(w *world) bool { return w.q.count() > 0 && w.q.Leave(w.q.list()[0]) }},
		{"the last one leaves", func(w *world) bool { return w.q.count() > 1 && w.q.Leave(w.q.list()[w.q.count()-1]) }},
		{"the time of At comes", func(w *world) bool {
			if w.next.At.IsZero() {
				return false
			}
			w.now = w.next.At
			return true
		}},
		respond("granted", func(w *world) {
			if c := w.q.Granted(w.now); c != nil {
				w.check(c.Claim == w.sent, "a caller gets the claim that it asked for")
				w.check(!slices.Contains(w.q.list(), c), "a caller that has the name is no longer in the queue")
				w.sent = Claim{}
			} else {
				w.over = true
			}
		}),
		respond("granted too late", func(w *world) { w.q.Unusable(w.now); w.over = true }),
		respond("refused, next", func(w *world) { w.q.Refused(w.now, w.now, refusal(w.now, true, 0)) }),
		respond("refused", func(w *world) { w.q.Refused(w.now, w.now, refusal(w.now, false, 0)) }),
		respond("failed", func(w *world) { w.q.Failed(w.now, 0) }),
		respond("denied", func(w *world) {
			for _, c := range w.q.FailedForGood() {
				w.check(c.Claim == w.sent, "only callers with this claim are denied")
			}
		}),
		{"cleaned up", func(w *world) bool {
			if w.q.state != cleaning {
				return false
			}
			w.q.Cleaned()
			w.sent, w.over = Claim{}, false
			return true
		}},
		{"unlocked", func(w *world) bool {
			if w.q.state != held {
				return false
			}
			w.now = w.now.Add(20 * time.Millisecond)
			w.q.Released(w.now)
			return true
		}},
	}
}

// TestEverything tries all sequences of events up to a length. After each sequence, a healthy store must serve all
// callers.
func TestEverything(t *testing.T) {
	depth := 6
	if testing.Short() || !pace.Full() {
		depth = 5
	}
	all := events()
	paths := 0
	var walk func(w *world, left int)
	walk = func(w *world, left int) {
		settle(w.clone())
		paths++
		if left == 0 {
			return
		}
		for _, e := range all {
			next := w.clone()
			next.note(e.name)
			if !e.do(next) {
				continue
			}
			next.look()
			walk(next, left-1)
		}
	}
	walk(&world{q: &Queue{NextWaiters: true}, now: start}, depth)
	t.Log(paths, "situations")
	require.Greater(t, paths, 1000)
}

// settle lets the store grant every request until no caller waits.
func settle(w *world) {
	w.note("from here the store grants everything")
	deadline := w.now.Add(time.Minute)
	for range 100 {
		if w.next.Do == Done || w.next.Do == Wait && w.q.count() == 0 && w.q.state == idle {
			return
		}
		switch w.q.state {
		case asking:
			w.now = w.now.Add(time.Millisecond)
			if w.q.Granted(w.now) != nil {
				w.sent = Claim{}
			} else {
				w.over = true
			}
		case cleaning:
			w.q.Cleaned()
			w.sent, w.over = Claim{}, false
		case held:
			w.now = w.now.Add(time.Millisecond)
			w.q.Released(w.now)
		case idle:
			w.now = w.next.At
		}
		w.check(w.now.Before(deadline), "all callers are served in time")
		w.look()
	}
	w.check(false, "all callers are served")
}
