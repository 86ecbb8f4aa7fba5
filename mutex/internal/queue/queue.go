// Package queue decides how the callers of one process wait for one name: who asks the store, when, and who gets the
// answer. A [Set] does the same for callers that are content with any of several names.
//
// It is pure: it has no clock, no goroutine and no mutex. Its methods report what happened, and [Queue.Next] says what
// to do now.
//
// The process sends requests with one owner id at a time, on behalf of all of its callers. A request does not belong to
// a caller, so nothing is lost when a caller leaves: the grant goes to the caller who is first when it arrives. On a
// store that keeps places (rules S14 to S16 of package store) the owner id stands in line with those of other
// processes.
package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/store"
)

// Queue is one name that a process holds or waits for. The zero value is for a store that keeps no places.
type Queue struct {
	Places   bool  // the store keeps places
	Notified bool  // the store reports releases by other processes, and ReleasedElsewhere is called then
	Beat     *Beat // of the process; nil: the name polls by itself

	Callers
	state state
	owner owner
	poll  poll

	asker     *Caller   // while asking: the caller whose claim was sent
	left      time.Time // while asking: when the asker left; zero: it still waits
	cancelled bool      // while asking: the request was cancelled
	again     bool      // while asking: ask again as soon as the answer is there

	unused bool // nobody wanted the last grant, so there is no reason yet to refuse a caller

	sent      time.Time       // when the last request was sent
	took      time.Duration   // how long its answer took; if it was cancelled, at least this long
	granted   time.Time       // when this process last got the name
	released  time.Time       // when it last gave it back
	hold      time.Duration   // the time between the two
	window    reacquireWindow // used if the store keeps places
	passed    time.Duration   // the holds in a row that have ended with a Successor
	keptSince time.Time       // used without places: since when the name has gone from caller to caller of this process; zero: it has not
}

type state uint8

const (
	idle state = iota
	asking
	cleaning
	held // by this process
)

// owner is the owner id with which the process asks, and what has happened to it.
type owner struct {
	sent    bool // the store was asked with it
	refused bool // it has waited for another process
	spent   bool // it must not be sent again
	claim   Claim
	chosen  *Caller   // whom Successor has picked, until the first request
	since   time.Time // since when the process has waited; zero: since its first caller joined
}

// Do is what to do next.
type Do uint8

// The things to do.
const (
	Wait    Do = iota // for At, or for an event
	Ask               // send a request to the store; report its answer with Granted, Refused, Failed, ...
	Cancel            // cancel the request, which takes too long, and report its answer as usual
	CleanUp           // give up the owner id, delete what it may have left in the store, then call Cleaned
	Done              // no caller waits, and nothing is left to do
)

// Step is what to do now.
type Step struct {
	Over []*Caller // their wait is over: they are no longer in the queue
	Do   Do
	At   time.Time // when to call Next again, if nothing happens before; zero: not at all

	// With Ask:
	Claim  Claim
	Waits  bool          // a caller keeps waiting if the name is not free
	Waited time.Duration // how long the process has waited
	Passed bool          // the owner id is that of Successor, so its grant is usually there already, and the gate was not asked
}

// When its caller has left, a request continues for twice the time of the last answer, within these limits: another
// caller can use its answer. Then it is cancelled, since it may hang, and its owner id is given up. Each cancelled
// request doubles the time. Otherwise a slow store could never answer.
const (
	minLinger = 500 * time.Millisecond
	maxLinger = 4 * time.Second
)

func linger(took time.Duration) time.Duration { return min(max(2*took, minLinger), maxLinger) }

// Next says what to do now. Call it after every event, and at the time that it named.
func (q *Queue) Next(now time.Time) Step {
	s := Step{Over: q.over(now)}
	q.gated = false
	switch q.state {
	case idle:
		q.decide(now, &s)
	case asking:
		if q.cancelled || q.asker.waits() {
			break
		}
		if q.left.IsZero() {
			q.left = now
		}
		if s.At = q.left.Add(linger(q.took)); !now.Before(s.At) {
			s.Do, s.At, q.cancelled, q.took = Cancel, time.Time{}, true, linger(q.took)
		}
	case held, cleaning:
	}
	q.leaveGate()
	s.At = earlier(s.At, q.nextEnd())
	return s
}

// decide is Next if nothing is on its way to the store.
func (q *Queue) decide(now time.Time, s *Step) {
	if q.count() == 0 {
		q.windDown(now, s)
		return
	}
	first := q.owner.chosen // a caller with another claim could not use its grant
	if !first.waits() {
		first = q.all.pick(now, q.took+q.hold)
	}
	lastChance := q.inGrace() > 0 // they have stayed because they still need one answer
	at := q.poll.askAt
	stale := q.owner.sent && first.Claim != q.owner.claim
	if stale && q.poll.isNext && q.poll.replaceAt.Before(at) {
		// The clean-up deletes this process's place in line, and the next request takes it again. Do that while the name
		// is still held: after a release, another process could take it first.
		at = q.poll.replaceAt
	}
	switch {
	case q.owner.spent:
		s.Do, q.state = CleanUp, cleaning
	case !lastChance && now.Before(at):
		s.At = at
	case stale:
		s.Do, q.state, q.poll.askAt = CleanUp, cleaning, now
	case q.owner.chosen != nil || q.admit(now, q.poll.isNext): // a successor has its grant already
		q.ask(now, first, s)
	}
}

// windDown is Next when no caller waits.
func (q *Queue) windDown(now time.Time, s *Step) {
	q.poll = poll{} // the next caller asks at once
	switch over := q.released.Add(maxWindow); {
	case q.owner.sent:
		s.Do, q.state = CleanUp, cleaning
		q.owner.since = time.Time{}
	case !q.window.since.IsZero() && now.Before(over):
		s.At = over // a caller that joins before that can still use the window
	default:
		s.Do, q.window, q.owner = Done, reacquireWindow{}, owner{}
	}
}

func (q *Queue) ask(now time.Time, first *Caller, s *Step) {
	// The first request says that it has not waited, even if the gate has kept it. Otherwise a store would send it with
	// the polls, in further and dearer statements, and its releases would fall behind.
	if q.owner.since.IsZero() {
		q.owner.since = q.nth(0).joined
	} else {
		s.Waited = now.Sub(q.owner.since)
	}
	s.Passed = q.owner.chosen != nil
	q.owner.sent, q.owner.claim, q.owner.chosen = true, first.Claim, nil
	q.state, q.sent, q.asked, q.unused = asking, now, q.joins, false
	q.asker, q.left, q.cancelled, q.again = first, time.Time{}, false, false
	s.Do, s.Claim, s.Waits = Ask, first.Claim, q.inGrace() < q.count()
}

// over removes the callers whose wait is over.
func (q *Queue) over(now time.Time) []*Caller {
	over := q.endWaits(now, q.state == idle)
	switch {
	case q.state == held:
		return q.endBehind(over, func(summary) bool { return true })
	case q.gated: // as with a request in flight, its answer will say why a caller gets no lock
	case q.state == idle && !q.unused: // a caller that keeps waiting would get the name first
		return q.endBehind(over, func(s summary) bool { return s.callers > s.inGrace })
	}
	return over
}

// Granted reports that the store has granted the name. It returns the caller who gets it; nil if no caller wants it any
// more, and Next then returns CleanUp.
func (q *Queue) Granted(now time.Time) *Caller {
	q.took, q.granted = now.Sub(q.sent), now
	c := q.winner(now, q.hold, q.owner.claim)
	if q.unused = c == nil; q.unused {
		q.giveBack(now)
		return nil
	}
	if q.owner.refused && q.window.since.IsZero() {
		q.window.since = q.owner.since
	}
	q.state, q.asker = held, nil // a held lock must not keep its caller in memory
	q.owner, q.poll = owner{}, poll{}
	return c
}

// Unusable reports a grant that could not be kept. The process then goes to the end of the line: otherwise one whose
// grants always fail would stay first.
func (q *Queue) Unusable(now time.Time) {
	q.giveBack(now)
	q.poll.failed(q.Random, now, 0)
}

func (q *Queue) giveBack(now time.Time) {
	q.state = idle
	q.owner.spent, q.owner.since = true, now
	q.window = reacquireWindow{}
}

// Refused reports that another owner has the name, or is next in line. The request was sent at sent.
func (q *Queue) Refused(now, sent time.Time, why *store.HeldError) {
	q.took = now.Sub(q.sent)
	q.state, q.keptSince = idle, time.Time{}
	q.owner.refused = true
	q.poll.refused(q.Random, now, sent, why, q.Notified)
	q.poll.askAt = q.Beat.join(now, q.poll.askAt)
	if q.again {
		q.poll.askAt = now
	}
}

// Failed reports that the store did not answer, or asks for a pause of after.
func (q *Queue) Failed(now time.Time, after time.Duration) {
	q.state, q.keptSince = idle, time.Time{}
	if q.owner.spent = q.cancelled; q.cancelled { // the request hangs: go on without it
		q.poll.askAt = now
		return
	}
	q.poll.failed(q.Random, now, after)
}

// Postponed reports that the breaker did not let the request through. It may be repeated after that time.
func (q *Queue) Postponed(now time.Time, after time.Duration) {
	q.state = idle
	if after <= 0 {
		after = backoff.Retries.Min
	}
	q.poll.askAt, q.poll.isNext = now.Add(after), false
}

// FailedForGood reports an error that no repetition can change. It removes and returns the callers with this claim.
func (q *Queue) FailedForGood() (over []*Caller) {
	q.state = idle
	return q.reject(q.owner.claim)
}

// Cleaned reports that the clean-up is done.
func (q *Queue) Cleaned() {
	q.state = idle
	q.owner, q.poll.isNext = owner{since: q.owner.since}, false
}

// MayBeFree reports that the name may be free, so the store is asked at once.
func (q *Queue) MayBeFree(now time.Time) { q.poll.askAt, q.again = now, true }

// ReleasedElsewhere reports that another process has released the name. Only the process that is next in line asks at
// once: the others would be refused.
func (q *Queue) ReleasedElsewhere(now time.Time) {
	if q.poll.isNext || q.state == asking {
		q.MayBeFree(now)
	}
}
