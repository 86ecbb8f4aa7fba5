package queue

import (
	"cmp"
	"container/list"
	"time"
)

// Bid is an attempt to acquire one name of a [Set]. Each bid has its own owner ID, so two grants never share a row.
type Bid struct {
	Name      string
	Claim     Claim
	SharedRow bool // the bid uses the next-waiter row that the whole set shares, instead of that of its name

	// Waits and Waited describe the request in flight, as in [Step].
	Waits  bool
	Waited time.Duration

	sent    time.Time     // when the request in flight was sent, or zero if there is none
	stage   *list.List    // the list of [flight] that contains the bid
	element *list.Element // the bid's element in that list
	asker   *Caller       // the caller whose claim was sent
	left    time.Time     // when the request was first seen to be overdue with its asker gone
	caller  *Caller       // the caller that needs no other bid meanwhile; a grant still goes to the first caller

	granted time.Time
	retakes bool // this process has just released the name

	// Until windowEnds, the process may reacquire the name as if it had waited since windowSince. See
	// [reacquireWindow].
	windowSince time.Time
	windowEnds  time.Time
}

// flight tracks the bids whose requests are in flight. Each bid is in exactly one list, with the oldest in front.
type flight struct {
	awaited    list.List
	confirming list.List // granted by the store, but not yet confirmed by the replicas
	overdue    list.List // perhaps blocked by a row lock, so callers try other names; a late grant is still used
	canceled   list.List

	stalled int // how many bids have become overdue since the store last responded to one
}

func (f *flight) expected() int { return f.awaited.Len() + f.confirming.Len() }
func (f *flight) count() int    { return f.expected() + f.overdue.Len() + f.canceled.Len() }

// widens reports whether to send another bid although every caller already has one. The number of bids doubles for as
// long as they become overdue, so that a free name is found quickly even if many rows are blocked by row locks.
func (f *flight) widens() bool {
	return !f.slow() && f.confirming.Len() == 0 && f.awaited.Len() <= min(f.stalled, f.overdue.Len())
}

// slow reports whether so many requests are overdue that the whole store seems slow. More requests would not help then.
func (f *flight) slow() bool { return f.stalled > MaxSmallSet }

func (b *Bid) inFlight() bool { return !b.sent.IsZero() }

// moveTo moves the bid to another list of [flight]. If stage is nil, the bid is only removed from its current list.
func (b *Bid) moveTo(stage *list.List) {
	if b.stage != nil {
		b.stage.Remove(b.element)
	}

	b.stage = stage
	b.element = nil
	if stage != nil {
		b.element = stage.PushBack(b)
	}
}

// expects reports whether a request that was sent at sent is not yet overdue. A request is overdue when it takes much
// longer than the previous one. A zero sent means that no request is in flight.
func (s *Set) expects(now, sent time.Time, p *Plan) bool {
	if sent.IsZero() {
		return false
	}
	overdueAt := sent.Add(max(4*s.took, 2*maxNext))
	return !p.due(now, overdueAt)
}

// noticeOverdue marks requests that take too long as overdue, so that their callers can try other names.
func (s *Set) noticeOverdue(now time.Time, p *Plan) {
	f := &s.flight
	for f.awaited.Len() > 0 {
		b := f.awaited.Front().Value.(*Bid)
		if s.expects(now, b.sent, p) {
			return
		}

		b.moveTo(&f.overdue)
		s.nameOrder.blocked(now, b)
		f.stalled++
		if !f.slow() {
			s.unassign(b)
		}
	}
}

// cancelOverdue cancels overdue requests whose askers have left, as a [Queue] does. Such a request may have written a
// row and then hung, and that row would keep the other callers out.
func (s *Set) cancelOverdue(now time.Time, p *Plan) {
	f := &s.flight
	for f.overdue.Len() > 0 {
		b := f.overdue.Front().Value.(*Bid)
		if b.asker.waits() {
			return
		}

		b.left = cmp.Or(b.left, now)
		cancelAt := b.left.Add(linger(s.took))
		if !p.due(now, cancelAt) {
			return
		}

		b.moveTo(&f.canceled)
		p.Cancel = append(p.Cancel, b)
	}
}

// unserved returns the first caller that still needs a bid, or nil.
func (s *Set) unserved() *Caller {
	if s.flight.expected() >= s.count() { // includes the waiting bid, and the bids of callers that have left
		return nil
	}
	c, _ := s.all.search(func(s summary) bool { return s.served < s.callers })
	return c
}

// assign records that b is in flight for c, unless c has left or already has a bid.
func (s *Set) assign(b *Bid, c *Caller) {
	if c.waits() && c.bid == nil {
		b.caller = c
		c.bid = b
		s.all.changed(c)
	}
}

func (s *Set) unassign(b *Bid) {
	if c := b.caller; c.waits() {
		c.bid = nil
		s.all.changed(c)
	}
	b.caller = nil
}

// ask adds the request for b to the plan. since is when the process began to wait. c is nil for the waiting bid (see
// [waiting]): that bid is usually refused, so a caller that relied on it could lose a free name to a later caller.
func (s *Set) ask(now, since time.Time, b *Bid, c *Caller, p *Plan) {
	b.sent = now
	b.Waits = b == s.waiting.bid
	b.Waited = now.Sub(since)
	b.asker = cmp.Or(c, s.First())
	b.left = time.Time{}

	s.bids[b.Name] = b
	b.moveTo(&s.flight.awaited)
	s.assign(b, c)

	p.Ask = b
}

// Confirming reports that the store has granted the bid, but the replicas do not show it yet.
func (s *Set) Confirming(b *Bid) {
	if b.stage != &s.flight.confirming { // each check of the replicas calls Confirming, and the bid must keep its place
		b.moveTo(&s.flight.confirming)
	}
}

// AwaitsReplicas reports whether the replicas have yet to confirm a grant.
func (s *Set) AwaitsReplicas() bool { return s.flight.confirming.Len() > 0 }

// OldestBid returns when the oldest bid that awaits the store's response was sent, or the zero time if there is none.
// It ignores canceled bids.
func (s *Set) OldestBid() time.Time {
	return sentAt(cmp.Or(s.flight.overdue.Front(), s.flight.awaited.Front()))
}

// OldestUnconfirmed is like [Set.OldestBid] for the bid that has waited longest for the replicas.
func (s *Set) OldestUnconfirmed() time.Time { return sentAt(s.flight.confirming.Front()) }

// sentAt returns when the bid in an element of [flight] was sent, or the zero time if e is nil.
func sentAt(e *list.Element) time.Time {
	if e == nil {
		return time.Time{}
	}
	return e.Value.(*Bid).sent
}

// Bid returns the bid for a name, or nil if no bid for that name is in flight or waiting in line.
func (s *Set) Bid(name string) *Bid { return s.bids[name] }

// finishTimed is like finish, but also records the latency of the request.
func (s *Set) finishTimed(now time.Time, b *Bid) {
	s.took = now.Sub(b.sent)
	s.flight.stalled = 0
	s.finish(b)
}

// finish records that the bid's request is no longer in flight.
func (s *Set) finish(b *Bid) {
	b.moveTo(nil)
	s.unassign(b)
	b.sent = time.Time{}
	b.asker = nil
	s.responded = true
}
