package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// line is the part of a [Set] that waits while no name is free. It has at most one bid, the waiting bid, which polls
// the store and competes for a next-waiter row. The processes that compete for the same row form a line.
//
// All names of a large set share one line, so the cost of waiting does not depend on the number of names. In a small
// set each name has its own line, because several names may be released at once, and each needs a process that is next.
//
// A single line is less fair, because names that become free together go back to their last holders.
type line struct {
	poll
	entered bool // the process has found no free name
	bid     *Bid // the waiting bid, or nil
	again   bool // the name was released while the bid was in flight

	nextSince time.Time            // since when the process is next, by the store's clock
	grants    map[string]time.Time // the first grant of each other name since then
	changeTo  string               // the name whose own line the next bid joins, or "" for any line

	latest string // large sets: the name that was granted last

	// The remaining fields are used to try the lines of a small set in turn.
	index   int       // the index of the name whose line the process joined last
	untried int       // how many other lines it still tries in this round
	tried   time.Time // when it last tried another line
}

// roundPause is the minimum time between two rounds over all lines of a small set.
const roundPause = 700 * time.Millisecond

// waitInLine sends the waiting bid when it is due, in order to become the next waiter or to remain it.
func (s *Set) waitInLine(now time.Time, p *Plan) {
	l := &s.line
	if s.inGrace() == s.count() {
		return
	}

	claim := s.First().Claim
	if l.bid != nil && l.bid.Claim != claim {
		s.leaveLine() // its caller has left
	}
	if l.bid != nil && l.bid.inFlight() {
		return
	}
	if s.unserved() == nil {
		return
	}

	if l.bid == nil {
		mayFindFreeName := len(s.search.free) > 0 || s.expects(now, s.search.sent, p)
		if mayFindFreeName {
			return
		}
	}

	l.entered = true
	if !s.nextWaiters || !p.due(now, l.askAt) {
		return
	}

	admitted := s.admit(now, l.isNext)
	if !admitted {
		return
	}

	if l.bid == nil {
		name, ok := s.nextLine()
		if !ok {
			return
		}
		l.bid = &Bid{Name: name, Claim: claim, SetLine: s.large() && name != l.changeTo}
		l.changeTo = ""
	}

	l.again = false
	s.ask(now, s.since, l.bid, nil, p)
}

// nextLine returns the name for a new waiting bid. In the shared line of a large set, any name would work. However, the
// store derives the polling interval from the age of the lease (the paced-polling rule), and the most recent lease
// shows best how fast the line moves.
func (s *Set) nextLine() (name string, ok bool) {
	l := &s.line
	if i, found := slices.BinarySearch(s.names, l.changeTo); found {
		l.index = i - 1 // so that the loop below begins with this name
	} else if s.large() && s.has(l.latest) && s.bids[l.latest] == nil {
		return l.latest, true
	}

	for range s.names {
		l.index = (l.index + 1) % len(s.names)
		name = s.names[l.index]
		if s.bids[name] == nil && s.held[name] == nil {
			return name, true
		}
	}
	return "", false
}

// refusedInLine handles a refusal of the waiting bid.
func (s *Set) refusedInLine(now, sent time.Time, why *store.HeldError) {
	l := &s.line
	if !l.isNext {
		l.nextSince = clock.DatabaseTime(why.Lease)
		l.grants = map[string]time.Time{}
	}

	l.refused(s.Random, now, sent, why, s.Notified)
	l.hurry(why, now.Sub(s.since), s.took)
	s.search.hits = 0
	s.search.contended = true
	switch {
	case !why.Next:
		s.giveUp(l.bid)
		if l.askAt.After(s.search.at) {
			s.search.at = l.askAt // an earlier survey is useless, because a free name would go to the next waiter
		}
		s.tryOtherLines(now)
		return
	case l.bid.SetLine:
		l.askAt = now.Add(keepNextWaiterRow(why)) // poll only to keep the row alive, because surveys find the free names
	case l.again:
		l.askAt = now
	}

	if soon := now.Add(s.surveyEvery(now)); !s.search.doubted && soon.Before(s.search.at) {
		s.search.at = soon
	}
}

// tryOtherLines moves on to the next line of a small set immediately, unless the process has just tried them all.
func (s *Set) tryOtherLines(now time.Time) {
	l := &s.line
	if l.untried == 0 && !s.large() && now.Sub(l.tried) >= roundPause {
		l.untried = max(len(s.names)-len(s.held)-1, 0)
	}

	if l.untried > 0 {
		l.untried--
		l.askAt = now
		l.tried = now
	}
}

// observe looks at a lease of the set to see whether the process waits in the wrong line. For example, the process may
// be next for slot 1, whose holder never unlocks, while slot 2 keeps changing holders. It then moves to the line of
// slot 2.
//
// The process also moves if it is next in the shared line of a large set, but a name keeps going to others. That
// happens because a plain Lock of that name does not see the shared line.
func (s *Set) observe(lease store.Lease) {
	l := &s.line
	if !l.isNext {
		return
	}

	grantedMeanwhile := s.Wants(lease.Name) && lease.Acquired.After(l.nextSince)
	if !grantedMeanwhile {
		return
	}

	since, seen := l.grants[lease.Name]
	switch {
	case l.bid.SetLine:
		since = l.nextSince // any name should have gone to this process
	case lease.Name == l.bid.Name:
		return
	case !seen:
		l.grants[lease.Name] = lease.Acquired
		return
	}

	if lease.Acquired.Sub(since) > 2*maxWindow { // too long to be one holder that reacquires the name within its window
		s.leaveLine()
		l.changeTo = lease.Name
	}
}

// leaveLine abandons the waiting bid. If its request is in flight, the bid is abandoned only when it is refused.
func (s *Set) leaveLine() {
	if b := s.line.bid; b != nil {
		s.leaving = b
		s.left = time.Time{}
		if !b.inFlight() {
			s.giveUp(b)
		}
	}

	s.line = line{index: s.line.index, latest: s.line.latest}
}

// awaitsCleanUp reports whether the process has left a line, but its next-waiter row may still exist. That row would
// make the store refuse a free name to the process's own next caller. The process does not wait for an overdue cleanup.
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
	l := &s.line
	if l.bid == nil {
		return false
	}
	if name != "" && name != l.bid.Name {
		return false
	}

	l.askAt = now
	l.again = true
	return true
}
