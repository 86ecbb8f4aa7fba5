package queue

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// search is the part of a [Set] that finds and takes free names.
type search struct {
	at        time.Time // when the next survey is due
	expiry    time.Time // when the first lease expires, which also makes a survey due; zero if unknown
	notBefore time.Time // no survey is sent before this time, even if one is due
	sent      time.Time // when the survey in flight was sent, or zero if there is none

	free     []string // the free names from the last survey, in the order in which to try them
	released []*Bid   // the locks that this process has just released

	youngest time.Duration // the age of the latest lease in the last survey

	hits      int       // grants since the process last had to wait
	misses    int       // refusals since the last survey or grant
	confirmed bool      // a grant has shown that the last survey was right
	doubted   bool      // the previous survey led only to refusals
	found     int       // how many names the last survey has called free
	futile    bool      // doubted, and no fewer names look free, so the surveys are wrong and not just stale
	contended bool      // the process had to wait, so others probably wait too
	takeAt    time.Time // if contended: when to ask for more names
}

const (
	// A process that had to wait starts with one request at a time, and adds one after each grant, up to maxTakes. It
	// pauses between these first requests, so that other processes get their share of the free names.
	maxTakes  = 8
	turnPause = 20 * time.Millisecond

	// If surveys keep being wrong, each name that turns out not to be free delays the next survey by missPause. This
	// prevents a flood of requests.
	missPause = 125 * time.Millisecond

	// Surveys of many names are expensive. For every namesPerRest names, the process pauses for as long as the survey
	// took, but for at most nine times as long, and at most for maxRest.
	namesPerRest = 100
	maxRest      = 2 * time.Second
)

// restart begins a new search when a caller joins an empty set.
func (f *search) restart(now time.Time) {
	if f.at = now; now.After(f.notBefore.Add(maxWindow)) {
		f.free = nil // the last survey is too old to rely on
	}
}

func (f *search) hit(now time.Time) {
	f.hits++
	f.misses, f.confirmed, f.at = 0, true, earlier(f.at, now.Add(turnPause))
}

// miss records that a name was not free, although the survey listed it as free.
func (s *Set) miss(now time.Time) {
	f := &s.search
	if f.misses++; f.misses >= MaxSmallSet && len(f.free) > 0 {
		if f.free = nil; !f.futile {
			s.asked = 0 // an untried name may be free, so callers in their grace period get another survey
		}
	}
	if f.doubted && !f.confirmed {
		f.at = now.Add(time.Duration(min(f.misses, MaxSmallSet)) * missPause)
	}
}

// retake asks for a name that this process has just released, without a survey.
func (s *Set) retake(now time.Time, p *Plan) {
	for f := &s.search; len(f.released) > 0 && p.Ask == nil; f.released = f.released[1:] {
		c := s.unserved()
		if c == nil {
			return
		}
		last := f.released[0]
		b, since := &Bid{Name: last.Name, Claim: c.Claim, retakes: true}, now
		switch {
		case s.turns.Rotate && (!f.contended || !now.Before(last.windowEnds)):
			f.at = now // it may be the turn of another name
			continue
		case now.Before(last.windowEnds):
			b.windowSince, b.windowEnds, since = last.windowSince, last.windowEnds, last.windowSince
		case s.large():
			f.at = now // a request in the line of the set would overtake a process that waits for just this name
			continue
		}
		if !s.try(now, since, b, c, p) {
			return
		}
	}
}

// take asks for a name that the last survey has found free.
func (s *Set) take(now time.Time, p *Plan) {
	for f := &s.search; len(f.free) > 0 && p.Ask == nil; f.free = f.free[1:] {
		c := s.unserved()
		if c == nil && s.flight.widens() {
			c = s.nth(0)
		}
		if c == nil || s.holdsBack(now, p) {
			return
		}
		if !s.try(now, s.since, &Bid{Name: f.free[0], Claim: c.Claim, SetLine: s.large() && !s.overtakes(now)}, c, p) {
			return
		}
		if p.Ask != nil {
			f.takeAt = now.Add(turnPause)
		}
	}
}

// holdsBack reports whether to delay the request for a free name, either because the store is failing or because other
// processes should get their share. Otherwise, the requests for all callers are sent at once.
func (s *Set) holdsBack(now time.Time, p *Plan) bool {
	f := &s.search
	shares := f.contended && f.hits < len(s.names) && s.inGrace() == 0
	if !shares && s.failures == 0 {
		return false
	}
	most := min(1+f.hits, maxTakes)
	return s.flight.awaited.Len() >= most+s.flight.overdue.Len() || shares && most < maxTakes && !p.due(now, f.takeAt)
}

// overtakes reports whether a request for a free name should ignore the shared line of the set. The next waiter must
// ignore it, because its own next-waiter row has another owner ID and would refuse the request.
//
// Other processes may ignore the line while enough names remain for the next waiter, but only after they have waited or
// received a grant. Otherwise, processes that unlock at the same moment would keep their names forever.
func (s *Set) overtakes(now time.Time) bool {
	return s.line.isNext || len(s.search.free) > 3 && (s.search.hits > 0 || now.Sub(s.since) > store.PlaceTTL)
}

// try sends a bid for a name that seems free, unless this process already holds the name or has a request for it in
// flight. If the waiting bid has that name, it is sent instead of b. try returns false if the limiter delays the
// request.
func (s *Set) try(now, since time.Time, b *Bid, c *Caller, p *Plan) bool {
	switch inLine := s.bids[b.Name]; {
	case s.held[b.Name] != nil, inLine != nil && !inLine.sent.IsZero():
	case !s.admit(now, s.line.isNext || len(s.search.free) > 0):
		return false
	case inLine != nil:
		s.ask(now, s.since, inLine, nil, p)
	default:
		s.ask(now, since, b, c, p)
	}
	return true
}

// survey plans a bulk read if a caller still needs a name and a survey is due.
func (s *Set) survey(now time.Time, p *Plan) {
	f := &s.search
	if s.unserved() == nil || !f.sent.IsZero() || !f.confirmed && (len(f.free) > 0 || f.misses > 0 && s.flight.expected() > 0) {
		return
	}
	due := p.due(now, f.notBefore) &&
		(len(f.free) == 0 && s.lastChance() || p.due(now, s.paused) && p.due(now, earlier(f.at, f.expiry)))
	if !due || !s.admit(now, s.line.isNext) {
		return
	}
	p.Survey, f.sent, s.asked = true, now, s.joins
	f.at, f.expiry = now.Add(s.surveyEvery(now)), time.Time{}
}

// surveyEvery returns the interval between surveys. It is a quarter of the time that the process has waited, within
// limits, and longer during slow polling.
func (s *Set) surveyEvery(now time.Time) time.Duration {
	if limits.PollsSlowly(now.Sub(s.since), s.search.youngest) && len(s.search.free) == 0 {
		return limits.LongestPause
	}
	most := maxNext
	if !s.large() {
		most *= 2 // the waiting bid of a small set also polls one of the names
	}
	return min(max(now.Sub(s.since)/4, minNext), most)
}

// Surveyed reports the result of a survey. If the store does not support surveys, report all names as free.
func (s *Set) Surveyed(now time.Time, found store.Survey) {
	f := &s.search
	took := now.Sub(f.sent)
	f.notBefore = now.Add(min(took*time.Duration(min(len(s.names)/namesPerRest, 9)), maxRest))
	f.doubted = f.misses > 0 && !f.confirmed
	f.futile, f.found = f.doubted && len(found.Free) >= f.found, len(found.Free)
	f.sent, f.misses, f.confirmed = time.Time{}, 0, false
	if s.took == 0 {
		s.took = took
	}
	if found.Left > 0 {
		f.expiry = now.Add(found.Left + below(s.Random, aimJitter/2))
	}
	f.free = slices.DeleteFunc(slices.Clone(found.Free), func(name string) bool { return !s.has(name) || s.held[name] != nil })
	s.turns.sort(s.Random, f.free)
	if len(found.Free) == 0 && found.Latest.Owner == "" {
		f.free = []string{s.names[0]} // all names are reserved for other waiters, and only a refusal says for whom
	}
	f.youngest = clock.HeldFor(found.Latest)
	s.line.latest = found.Latest.Name
	s.observe(found.Latest)
}

// SurveyFailed reports that a survey has failed. The retry waits for the usual backoff, or for after if that is longer.
func (s *Set) SurveyFailed(now time.Time, after time.Duration) {
	s.search.sent, s.responded = time.Time{}, true
	s.pause(now, after)
}
