package queue

import (
	"math/rand/v2"
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/gate"
)

// Caller waits for a name. Do not change its exported fields while it does.
type Caller struct {
	Claim  Claim
	Until  time.Time     // when it stops waiting for other holders; zero: never
	Grace  time.Duration // how much longer it waits for an answer that is on its way
	Ends   time.Time     // the deadline of its hold; zero: never
	Leaves time.Time     // the deadline of its wait; zero: never

	joined  time.Time
	number  uint64 // in order of arrival, from 1
	inGrace bool   // its Until has come, and it stays only for one more answer
	bid     *Bid   // in a Set: the request in flight that was sent for it

	node node // in Callers.all
}

// Claim is what a request asks for. Each owner id has one claim: a late request must not change the TTL of its row.
type Claim struct {
	TTL      time.Duration
	MinHold  time.Duration
	Metadata string
}

// waits reports whether the caller is in a queue. It may be nil.
func (c *Caller) waits() bool { return c != nil && c.node.caller == c }

// Callers are the callers of one process that wait for the same name or set. No event walks over them: apart from the
// callers whose wait it ends, it costs logarithmic time.
type Callers struct {
	Gate   *gate.Gate  // of the process; nil: there is always room for a request
	Ticket gate.Ticket // its Wake must call Next
	Random *rand.Rand  // for pauses and choices; nil: the global source
	gated  bool        // the gate has kept a request back in the latest call of Next

	all     *node
	byClaim map[Claim]*node // nil as long as all have had the same claim
	joins   uint64          // the number of the last caller that has joined
	asked   uint64          // a request was sent after the callers up to this number had joined
}

// Join puts a caller at the end.
func (l *Callers) Join(now time.Time, c *Caller) {
	if l.byClaim == nil && l.all != nil && l.all.caller.Claim != c.Claim {
		l.byClaim = map[Claim]*node{}
		for i := range l.count() { // once for each caller, since the map stays until all have left
			l.fileClaim(l.nth(i))
		}
	}
	l.joins++
	c.joined, c.number = now, l.joins
	if l.all = l.all.with(c, &c.node); l.byClaim != nil {
		l.fileClaim(c)
	}
}

func (l *Callers) fileClaim(c *Caller) { l.byClaim[c.Claim] = l.byClaim[c.Claim].with(c, new(node)) }

// withClaim returns the callers that have this claim.
func (l *Callers) withClaim(claim Claim) *node {
	if l.byClaim == nil && l.all != nil && l.all.caller.Claim == claim {
		return l.all
	}
	return l.byClaim[claim]
}

// Leave takes a caller out, and reports whether it was still in the queue.
func (l *Callers) Leave(c *Caller) bool {
	if !c.waits() {
		return false
	}
	if l.byClaim != nil {
		if l.byClaim[c.Claim] = l.byClaim[c.Claim].without(c); l.byClaim[c.Claim] == nil {
			delete(l.byClaim, c.Claim)
		}
	}
	if l.all = l.all.without(c); l.all == nil {
		l.byClaim = nil
	}
	return true
}

func (l *Callers) count() int   { return l.all.summary().callers }
func (l *Callers) inGrace() int { return l.all.summary().inGrace }

// nth returns the caller who has n others in front, or nil.
func (l *Callers) nth(n int) *Caller {
	c, _ := l.all.search(func(s summary) bool { return s.callers > n })
	return c
}

// nthInGrace is like nth, but counts only callers in their grace.
func (l *Callers) nthInGrace(n int) *Caller {
	c, _ := l.all.search(func(s summary) bool { return s.inGrace > n })
	return c
}

// pick returns the next caller to serve, or nil. That is the first one who has the time that it needs: under load the first
// callers are about to reach their deadlines, and their work would be lost. If none has, or that one has no deadline and
// can wait, it is the caller in front with the most time left.
func (n *node) pick(now time.Time, needs time.Duration) *Caller {
	c, front := n.search(func(s summary) bool { return s.endless || s.ends.Sub(now) > needs })
	if front.callers > 0 && (c == nil || c.Ends.IsZero()) {
		c, _ = n.search(func(s summary) bool { return !s.ends.Before(front.ends) })
	}
	return c
}

// winner removes and returns the caller who gets a grant with this claim. If there is none, the callers need another answer.
func (l *Callers) winner(now time.Time, needs time.Duration, claim Claim) *Caller {
	c := l.withClaim(claim).pick(now, needs)
	if !l.Leave(c) {
		l.asked = 0
	}
	return c
}

// reject removes and returns the callers with this claim. The others need an answer of their own.
func (l *Callers) reject(claim Claim) (over []*Caller) {
	for n := l.withClaim(claim); n != nil; n = l.withClaim(claim) {
		over = l.end(over, n.caller)
	}
	l.asked = 0
	return over
}

func (l *Callers) end(over []*Caller, c *Caller) []*Caller {
	l.Leave(c)
	return append(over, c)
}

// endWaits removes and returns the callers whose wait is over. A free name is taken however short the wait is. So after
// its Until a caller stays until its Grace ends, or until the requests that were sent for it are answered.
func (l *Callers) endWaits(now time.Time, answered bool) (over []*Caller) {
	for c := l.due(now, summary.nextUntil); c != nil; c = l.due(now, summary.nextUntil) {
		c.inGrace = true
		l.all.changed(c) // only pick reads the trees of the claims
	}
	if l.inGrace() == 0 {
		return nil
	}
	for c := l.due(now, summary.nextGraceEnd); c != nil; c = l.due(now, summary.nextGraceEnd) {
		over = l.end(over, c)
	}
	for c := l.nthInGrace(0); answered && c != nil && c.number <= l.asked; c = l.nthInGrace(0) {
		over = l.end(over, c)
	}
	return over
}

// endBehind adds to over the callers in their grace who are too far back to get a name. With three names left, the fourth
// caller gets none. If its Until has come, it leaves now. tooMany is given the summary of a caller and all in front of it.
func (l *Callers) endBehind(over []*Caller, tooMany func(summary) bool) []*Caller {
	if l.inGrace() == 0 {
		return over
	}
	_, front := l.all.search(tooMany)
	for c := l.nthInGrace(front.inGrace); c != nil; c = l.nthInGrace(front.inGrace) {
		over = l.end(over, c)
	}
	return over
}

// due returns a caller for whom a time has come, or nil.
func (l *Callers) due(now time.Time, earliest func(summary) time.Time) *Caller {
	c, _ := l.all.search(func(s summary) bool { return !earliest(s).IsZero() && !now.Before(earliest(s)) })
	return c
}

func (s summary) nextUntil() time.Time    { return s.until }
func (s summary) nextGraceEnd() time.Time { return s.graceEnds }

// nextEnd returns when endWaits must be called again; zero: never.
func (l *Callers) nextEnd() time.Time {
	all := l.all.summary()
	return earlier(all.until, all.graceEnds)
}
