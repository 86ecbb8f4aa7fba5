package gate

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

const (
	// Slack is how long requests should queue inside the store. That keeps shared statements full, and is short beside the
	// usual deadlines.
	Slack = 100 * time.Millisecond

	// maxSlack is how long they may queue at most. An Unlock has to get through that queue too.
	maxSlack = 1200 * time.Millisecond

	// A store that shares statements has two in flight. minCalls make the smallest ones, and fullCalls the largest.
	minCalls  = 2
	fullCalls = minCalls * store.MaxBatch

	// maxCalls bounds the memory of the calls in flight, unless the store is so far away and so fast that it needs more.
	maxCalls = 4 * fullCalls

	// guessedRate is the requests a second that a store is trusted with unless it has been slow within guessAfter. Each step of
	// measuring takes a round trip, so without a guess a burst would time out on a distant server.
	guessedRate = 4000
	guessAfter  = 10 * time.Second

	// minRound is the least number of answers from which anything is concluded.
	minRound = 8
)

// limit finds how many calls may be in flight: as many as the store does in the target time.
//
// By Little's law, a store that takes t for an answer while n calls are in flight does n/t calls a second. But a long t may be
// a queue, which fewer calls would shorten, or a slow network, which needs more calls. One answer cannot tell. So the limit
// assumes the network, and doubles while that changes the rate. If the rate stays the same, the store is at its capacity and
// the rest is a queue. Only then does the limit fall, until the queue is short or the rate drops. It takes one such step
// after each round of answers.
type limit struct {
	rate  float64       // calls a second, as of its last change
	aim   time.Duration // what the last round has chosen as the target; [limit.target] keeps it within bounds
	least time.Duration // how long an answer takes without a queue: that of the quickest round; zero: there has been none

	began time.Time        // of the current round
	sums  [Untimed]answers // of the current round, by outcome
	last  answers          // the round before

	ended    int           // the calls that have ended so far
	heldBack time.Time     // when the gate last sent a request that had waited
	slow     time.Time     // when the store was last slow
	latest   time.Duration // how long the last answer took, or the wait for one that was given up
	heard    time.Time     // when the last answer came, or when an idle store got a call
}

// answers sums up some answers.
type answers struct {
	count    int
	progress int // the calls that have ended while each of these was in flight
	took     time.Duration
}

func (a answers) meanTime() time.Duration { return a.took / time.Duration(max(a.count, 1)) }
func (a answers) load() int               { return a.progress / max(a.count, 1) }
func (a answers) rate() float64           { return float64(a.progress) / a.took.Seconds() }

// round returns the answers that count in the current round: those of the kind on which most time was spent. Only a grant
// waits for the disk, and quick refusals must not hide that. Nor must quick grants hide releases that pile up.
func (l *limit) round() answers {
	return slices.MaxFunc(l.sums[:], func(a, b answers) int { return cmp.Compare(a.took, b.took) })
}

// quick returns the longest time that is normal for an answer: the statement before its own, its own, and the Slack.
func (l *limit) quick() time.Duration { return 2*l.least + Slack }

// target returns how long an answer may take now: at least quick, and longer while the limit assumes a slow network.
func (l *limit) target() time.Duration { return min(max(l.aim, l.quick()), 2*l.least+maxSlack) }

// callsIn returns how many calls the store does in d. A round that shows a higher rate counts before its end.
func (l *limit) callsIn(d time.Duration) int {
	rate := l.rate
	if r := l.round(); r.count >= minRound {
		rate = max(rate, r.rate())
	}
	return int(math.Ceil(rate * d.Seconds()))
}

// allowed returns how many calls may be in flight.
func (l *limit) allowed() int { return min(l.callsIn(l.target()), max(l.callsIn(l.quick()), maxCalls)) }

// inTime returns how many calls the store does in the time that a caller can spare. That is the time of the quickest answer,
// plus half of the rest.
func (l *limit) inTime(now, deadline time.Time) int {
	if deadline.IsZero() {
		return math.MaxInt
	}
	return l.callsIn(deadline.Sub(now)/2 + l.least/2) // the sum itself may overflow
}

// guess returns how many requests may be in flight although the store has not shown that it can answer them.
func (l *limit) guess(now time.Time) int {
	switch {
	case now.Sub(l.slow) <= guessAfter:
		return 0
	case l.least == 0:
		return fullCalls
	case max(l.latest, now.Sub(l.heard)) > l.quick():
		return 0
	}
	return min(int(guessedRate*l.least.Seconds()), fullCalls)
}

// observe notes how a call has ended.
func (l *limit) observe(now time.Time, c Call, outcome Outcome) {
	took := max(now.Sub(c.sent), time.Microsecond)
	switch l.ended++; {
	case outcome <= Released:
		if l.heard.Before(l.began) { // the round began in an outage, so its time counts from this answer
			l.began = now
		}
		if l.heard, l.latest = now, took; l.least == 0 {
			l.rate, l.least, l.began = 1/took.Seconds(), took, now
		}
	case outcome == Untimed, took <= l.quick():
		return
	default: // a request that was given up late counts too: behind a long queue, none may ever be answered
		l.latest = took
	}
	// The answers of a shared statement come together, and belong in one round. So a round lasts for some time.
	if round := l.round(); round.count >= minRound && now.Sub(l.began) >= round.meanTime()/2 {
		l.conclude(now, round)
		l.began, l.last = now, round
		clear(l.sums[:])
	}
	progress := l.ended - c.ended
	if !c.request { // requests that overtake a slow release are no progress: each brings another release
		progress = min(progress, c.load)
	}
	sum := &l.sums[outcome]
	*sum = answers{sum.count + 1, sum.progress + progress, sum.took + took}
}

// conclude ends a round.
func (l *limit) conclude(now time.Time, round answers) {
	rate, took := round.rate(), round.meanTime()
	if l.least = min(l.least, took); l.hasMoved(round) {
		l.least = took / 2
	}
	if took > l.quick() {
		l.slow = now
	}
	switch backlog := now.Sub(l.heldBack) < l.target(); {
	case !backlog && took <= l.target(): // the store has had too little work to show what it can do
		l.rate = max(l.rate, rate)
	case max(rate, l.rate) > 1.25*min(rate, l.rate): // the rate has changed: no queue, or the limit has fallen too far
		l.rate, l.aim = rate, 2*took+Slack
	default: // the store is at its capacity, so shorten its queue; l.rate stays, so that a slow rise adds up to a change
		l.slow, l.aim = now, l.target()*7/10
	}
}

// hasMoved reports whether the store is further away than before. Then its answers stay beyond the longest target although
// the limit has fallen, where a queue would have become shorter.
func (l *limit) hasMoved(round answers) bool {
	took, before := round.meanTime(), l.last.meanTime()
	fewer := round.load() <= max(l.last.load()*3/4, 2*minCalls)
	return fewer && took > before*9/10 && min(took, before) > 2*l.least+maxSlack && round != l.sums[Unanswered]
}
