package queue

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/store"
)

// Set decides how the callers of one process wait for any of several names. The process surveys all names with one read,
// and asks for the free ones (search.go). While there is none, it stands in one line (line.go).
//
// Safety does not depend on any of this: only the store grants a name.
type Set struct {
	Notified bool // as in [Queue]

	names  []string // sorted
	places bool     // the store keeps places
	turns  *Turns

	Callers
	since    time.Time // since when the process has waited
	idle     time.Time // since when no caller waits; zero: one does
	answered bool      // the store has answered, or failed, since the first of these callers joined

	bids  map[string]*Bid // by name: those in flight, and the one that stands in line
	held  map[string]*Bid // by name: those that were granted
	spent []*Bid          // to be given up

	leaving *Bid      // the last one that has left a line, until it is cleaned up or granted
	left    time.Time // since when callers have waited for that

	flight flight
	search search
	line   line

	took, hold time.Duration // of the last request, and of the last lock
	failures   int           // in a row
	paused     time.Time     // until then only a new caller in its grace causes requests
	keptSince  time.Time     // as in [Queue]
}

// Plan is what to do now for a [Set]. It has at most one request. After sending that, call Next again.
type Plan struct {
	Over   []*Caller // their wait is over: they are no longer in the set
	Survey bool      // survey the names; report the answer with Surveyed or SurveyFailed
	Ask    *Bid      // send its request; report its answer with Granted, Refused, Failed, ...
	GiveUp []*Bid    // give up their owner ids, and delete what they may have left; report that with Cleaned
	Cancel []*Bid    // cancel their requests; report each answer as usual, or with Cancelled
	Stop   bool      // cancel all requests in flight, also the survey
	Done   bool      // nothing is held, no caller waits, and no answer is missing
	At     time.Time // when to call Next again, if nothing happens before; zero: not at all
}

// due reports whether the time at has come. If not, the plan asks to be made again then.
func (p *Plan) due(now, at time.Time) bool {
	if !now.Before(at) {
		return true
	}
	if p.At.IsZero() || at.Before(p.At) {
		p.At = at
	}
	return false
}

// MaxSmallSet is the largest set in which each name has its own line, and whose names can be tried one by one.
const MaxSmallSet = 16

// NewSet returns the rules for these names, which are sorted and different. places says that the store keeps places.
// random is as in [Callers].
func NewSet(names []string, places bool, turns *Turns, random *rand.Rand) *Set {
	s := &Set{names: names, places: places, turns: turns, bids: map[string]*Bid{}, held: map[string]*Bid{}}
	s.Random, s.line.index = random, below(random, len(names))
	return s
}

func (s *Set) large() bool { return len(s.names) > MaxSmallSet }

func (s *Set) has(name string) bool {
	_, found := slices.BinarySearch(s.names, name)
	return found
}

// Join puts a caller at the end.
func (s *Set) Join(now time.Time, c *Caller) {
	if s.count() == 0 {
		s.since, s.idle, s.answered = now, time.Time{}, false
		s.search.restart(now)
	}
	s.Callers.Join(now, c)
}

// Blocked reports whether the callers have to wait: no name is free, or the store fails.
func (s *Set) Blocked() bool { return s.line.entered || s.failures > 0 || s.Full() }

// Full reports whether this process holds all names.
func (s *Set) Full() bool { return len(s.held) == len(s.names) }

// Next says what to do now. Call it after every event, and at the time that it named.
func (s *Set) Next(now time.Time) (p Plan) {
	p.Over, s.gated = s.over(now), false
	s.noticeOverdue(now, &p)
	s.cancelOverdue(now, &p)
	switch {
	case s.count() == 0:
		s.leaveLine()
		s.windDown(now, &p)
	case s.Full():
		s.leaveLine()
	case s.awaitsCleanUp(now, &p):
	case s.lastChance() || s.inGrace() > 0 && len(s.search.free) > 0 || p.due(now, s.paused):
		for _, step := range [...]func(*Set, time.Time, *Plan){(*Set).retake, (*Set).take, (*Set).survey, (*Set).stand} {
			if p.Ask == nil && !p.Survey && !s.gated {
				step(s, now, &p)
			}
		}
	}
	s.leaveGate()
	p.GiveUp, s.spent = s.spent, nil
	p.At = earlier(p.At, s.nextEnd())
	return p
}

// over removes the callers whose wait is over.
func (s *Set) over(now time.Time) []*Caller {
	over := s.endWaits(now, s.search.sent.IsZero() && len(s.search.free) == 0 && s.flight.count() == 0)
	if !s.answered && len(s.held) == 0 {
		return over // there is no reason to give yet
	}
	// While names keep changing hands no search ends, so callers in their grace would pile up.
	return s.endBehind(over, func(front summary) bool { return front.callers > len(s.names)-len(s.held) })
}

// lastChance reports whether a caller in its grace has had no survey yet. It gets one even during a pause.
func (s *Set) lastChance() bool {
	return s.inGrace() > 0 && s.nthInGrace(s.inGrace()-1).number > s.asked
}

// windDown is Next when no caller waits. For a moment, the next caller can still use a window, or an answer on its way.
func (s *Set) windDown(now time.Time, p *Plan) {
	if s.idle.IsZero() {
		s.idle = now
	}
	if !p.due(now, s.idle.Add(linger(s.took))) {
		return
	}
	s.search, s.keptSince = search{sent: s.search.sent}, time.Time{}
	p.Stop = len(s.bids) > 0 || !s.search.sent.IsZero()
	p.Done = !p.Stop && len(s.held) == 0
}

func (s *Set) giveUp(b *Bid) {
	s.remove(b)
	s.spent = append(s.spent, b)
}

func (s *Set) remove(b *Bid) {
	delete(s.bids, b.Name)
	if b == s.line.bid {
		s.line.bid, s.line.isNext = nil, false
	}
}

// Granted reports that the store has granted a bid. It returns the caller who gets the name; nil if none wants it.
func (s *Set) Granted(now time.Time, b *Bid) *Caller {
	if b.windowEnds.IsZero() {
		b.windowSince, b.windowEnds = b.sent.Add(-b.Waited), now.Add(maxWindow)
	}
	sentFor := b.caller
	s.answer(now, b)
	s.failures = 0
	c := s.winner(now, s.hold, b.Claim)
	if c == nil {
		s.giveUp(b)
		return nil
	}
	if other := c.bid; other != nil { // the two callers swap their bids
		c.bid, other.caller = nil, nil
		s.assign(other, sentFor)
	}
	s.remove(b)
	s.Cleaned(b) // the grant has deleted its place
	s.turns.granted(now, b.Name)
	s.held[b.Name], b.granted = b, now
	if !b.retakes { // the process has one more name, and is last in line
		s.since = now
		s.leaveLine()
		s.search.hit(now)
	}
	return c
}

// Refused reports that another owner has the bid's name, or is next in line.
func (s *Set) Refused(now time.Time, b *Bid, why *store.HeldError) {
	sent := b.sent
	s.answer(now, b)
	s.failures, s.keptSince = 0, time.Time{}
	if b == s.line.bid {
		s.refusedInLine(now, sent, why)
		return
	}
	s.giveUp(b)
	switch {
	case b.retakes || b.Waits: // no survey has suggested the name
	case b.SetLine && why.Reserved:
		s.search.free = nil // they are all for the process that is next
	default:
		s.miss(now)
	}
	if !why.Reserved {
		s.observe(why.Lease)
	}
}

// Busy reports that another session has locked the bid's row. Other names may still be free.
func (s *Set) Busy(now time.Time, b *Bid) {
	s.land(b)
	if b == s.line.bid {
		s.line.failed(s.Random, now, 0)
	}
	s.giveUp(b)
	s.turns.blocked(now, b)
	s.miss(now)
}

// Failed reports that the store did not answer, or asks for a pause of after.
func (s *Set) Failed(now time.Time, b *Bid, after time.Duration) {
	s.answer(now, b)
	s.pause(now, after)
	if s.line.bid == nil && s.places && b.SetLine == s.large() {
		s.line.bid, b.retakes = b, false // ask again with its owner id: the name may have been granted
	}
	if b == s.line.bid {
		s.line.failed(s.Random, now, after)
	} else {
		s.giveUp(b)
	}
}

// Postponed follows Failed or SurveyFailed if the breaker did not let the request through. It knows best when to ask again.
func (s *Set) Postponed(now time.Time, after time.Duration) {
	s.paused = now.Add(cmp.Or(after, backoff.Retries.Min))
}

// Cancelled reports that a request has ended without an answer, because a plan said so.
func (s *Set) Cancelled(now time.Time, b *Bid) {
	s.took = max(s.took, min(now.Sub(b.sent)/2, maxLinger)) // the next one gets more time, or a slow store could never answer
	s.land(b)
	s.giveUp(b)
	s.search.at = now
}

// Unusable reports a grant that could not be kept. The process goes to the end of the line, as in [Queue.Unusable].
func (s *Set) Unusable(now time.Time, b *Bid) {
	s.answer(now, b)
	s.giveUp(b)
	s.since = now
	s.leaveLine()
	s.pause(now, 0)
}

// FailedForGood reports an error that no repetition can change. It removes and returns the callers with the bid's claim.
func (s *Set) FailedForGood(b *Bid) []*Caller {
	s.land(b)
	s.giveUp(b)
	return s.reject(b.Claim)
}

func (s *Set) pause(now time.Time, least time.Duration) {
	if !now.Before(s.paused) { // requests that fail together count once
		s.paused = now.Add(max(retryPause(s.Random, s.failures), least))
		s.failures++
	}
	s.search.free, s.search.released, s.search.hits, s.search.at = nil, nil, 0, now
}

// Released reports that this process has released or lost the name of a granted bid. It may be called twice.
func (s *Set) Released(now time.Time, b *Bid) {
	if s.held[b.Name] != b {
		s.search.at = now // the row of a lost lock has stayed until now
		return
	}
	delete(s.held, b.Name)
	s.hold, s.idle = now.Sub(b.granted), time.Time{}
	s.search.released = append(s.search.released, b)
	if s.places {
		return
	}
	if pause := fairPause(&s.keptSince, now); pause > 0 {
		s.paused = now.Add(pause)
	}
}
