package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// waiting is the state of a [Set] that waits while no name is free. It has at most one bid, the waiting bid, which polls
// the store and competes with other processes for a next-waiter row.
//
// All names of a large set share one next-waiter row, so the cost of waiting does not depend on the number of names. In
// a small set each name has its own next-waiter row, because several names may be released at once, and each needs a
// process that is next.
//
// A shared row is less fair, because names that become free together go back to their last holders.
type waiting struct {
	poll
	entered bool // the process has found no free name
	bid     *Bid // the waiting bid, or nil
	again   bool // the name was released while the bid was in flight

	nextSince time.Time            // since when the process is next, by the store's clock
	grants    map[string]time.Time // the first grant of each other name since then
	changeTo  string               // the name whose own next-waiter row the next bid uses, or "" for any

	latest string // large sets: the name that was granted last

	// The remaining fields are used to try the next-waiter rows of a small set in turn.
	index   int       // the index of the name whose row the process tried last
	untried int       // how many other rows it still tries in this round
	tried   time.Time // when it last tried another row
}

// roundPause is the minimum time between two rounds over all next-waiter rows of a small set.
const roundPause = 700 * time.Millisecond

// sendWaitingBid sends the waiting bid when it is due, in order to become the next waiter or to remain it.
func (s *Set) sendWaitingBid(now time.Time, p *Plan) {
	w := &s.waiting
	if s.inGrace() == s.count() {
		return
	}

	claim := s.First().Claim
	if w.bid != nil && w.bid.Claim != claim {
		s.abandonWaitingBid() // its caller has left
	}
	if w.bid != nil && w.bid.inFlight() {
		return
	}
	if s.unserved() == nil {
		return
	}

	if w.bid == nil {
		mayFindFreeName := len(s.search.free) > 0 || s.expects(now, s.search.sent, p)
		if mayFindFreeName {
			return
		}
	}

	w.entered = true
	if !s.nextWaiters || !p.due(now, w.askAt) {
		return
	}

	admitted := s.admit(now, w.isNext)
	if !admitted {
		return
	}

	if w.bid == nil {
		name, ok := s.nameToWaitFor()
		if !ok {
			return
		}
		w.bid = &Bid{Name: name, Claim: claim, SharedRow: s.large() && name != w.changeTo}
		w.changeTo = ""
	}

	w.again = false
	s.ask(now, s.since, w.bid, nil, p)
}

// nameToWaitFor returns the name for a new waiting bid. With the shared next-waiter row of a large set, any name would
// work. However, the store derives the polling interval from the age of the lease (the paced-polling rule), and the most
// recent lease shows best how often the names change holders.
func (s *Set) nameToWaitFor() (name string, ok bool) {
	w := &s.waiting
	if i, found := slices.BinarySearch(s.names, w.changeTo); found {
		w.index = i - 1 // so that the loop below begins with this name
	} else if s.large() && s.has(w.latest) && s.bids[w.latest] == nil {
		return w.latest, true
	}

	for range s.names {
		w.index = (w.index + 1) % len(s.names)
		name = s.names[w.index]
		if s.bids[name] == nil && s.held[name] == nil {
			return name, true
		}
	}
	return "", false
}

// waitingBidRefused handles a refusal of the waiting bid.
func (s *Set) waitingBidRefused(now, sent time.Time, why *store.HeldError) {
	w := &s.waiting
	if !w.isNext {
		w.nextSince = clock.DatabaseTime(why.Lease)
		w.grants = map[string]time.Time{}
	}

	w.refused(s.Random, now, sent, why, s.Notified)
	w.hurry(why, now.Sub(s.since), s.took)
	s.search.hits = 0
	s.search.contended = true
	switch {
	case !why.Next:
		s.giveUp(w.bid)
		if w.askAt.After(s.search.at) {
			s.search.at = w.askAt // an earlier survey is useless, because a free name would go to the next waiter
		}
		s.tryOtherRows(now)
		return
	case w.bid.SharedRow:
		w.askAt = now.Add(keepNextWaiterRow(why)) // poll only to keep the row alive, because surveys find the free names
	case w.again:
		w.askAt = now
	}

	if soon := now.Add(s.surveyEvery(now)); !s.search.doubted && soon.Before(s.search.at) {
		s.search.at = soon
	}
}

// tryOtherRows moves on to another next-waiter row of a small set at once, unless the process has just tried them all.
func (s *Set) tryOtherRows(now time.Time) {
	w := &s.waiting
	if w.untried == 0 && !s.large() && now.Sub(w.tried) >= roundPause {
		w.untried = max(len(s.names)-len(s.held)-1, 0)
	}

	if w.untried > 0 {
		w.untried--
		w.askAt = now
		w.tried = now
	}
}

// observe looks at a lease of the set to see whether the process has the wrong next-waiter row. For example, the process
// may be next for slot 1, whose holder never unlocks, while slot 2 keeps changing holders. It then moves to the
// next-waiter row of slot 2.
//
// The process also moves if it has the shared next-waiter row of a large set, but a name keeps going to others. That
// happens because a plain Lock of that name does not see the shared row.
func (s *Set) observe(lease store.Lease) {
	w := &s.waiting
	if !w.isNext {
		return
	}

	grantedMeanwhile := s.Wants(lease.Name) && lease.Acquired.After(w.nextSince)
	if !grantedMeanwhile {
		return
	}

	since, seen := w.grants[lease.Name]
	switch {
	case w.bid.SharedRow:
		since = w.nextSince // any name should have gone to this process
	case lease.Name == w.bid.Name:
		return
	case !seen:
		w.grants[lease.Name] = lease.Acquired
		return
	}

	if lease.Acquired.Sub(since) > 2*maxWindow { // too long to be one holder that reacquires the name within its window
		s.abandonWaitingBid()
		w.changeTo = lease.Name
	}
}

// abandonWaitingBid gives up the waiting bid. If its request is in flight, that happens only when it is refused.
func (s *Set) abandonWaitingBid() {
	if b := s.waiting.bid; b != nil {
		s.leaving = b
		s.left = time.Time{}
		if !b.inFlight() {
			s.giveUp(b)
		}
	}

	s.waiting = waiting{index: s.waiting.index, latest: s.waiting.latest}
}

// awaitsCleanUp reports whether the next-waiter row of an abandoned waiting bid may still exist. That row would make
// the store refuse a free name to the process's own next caller. The process does not wait for an overdue cleanup.
func (s *Set) awaitsCleanUp(now time.Time, p *Plan) bool {
	if s.leaving == nil {
		return false
	}
	s.left = cmp.Or(s.left, now)
	return s.expects(now, s.left, p)
}

// Cleaned reports that the cleanup of a bid from [Plan.GiveUp] has finished.
func (s *Set) Cleaned(b *Bid) {
	if s.leaving == b {
		s.leaving = nil
	}
}

// ReleasedElsewhere reports that another process has released a name, where "" stands for any name. It returns true if
// the waiting bid is affected, in which case Next must be called.
func (s *Set) ReleasedElsewhere(now time.Time, name string) bool {
	w := &s.waiting
	if w.bid == nil {
		return false
	}
	if name != "" && name != w.bid.Name {
		return false
	}

	w.askAt = now
	w.again = true
	return true
}
