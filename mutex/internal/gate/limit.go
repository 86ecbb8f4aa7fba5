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
	rate  float64       // calls a second, as of its last change; zero: there has been no answer
	aim   time.Duration // what the last round has chosen as the target; [limit.target] keeps it within bounds
	least time.Duration // how long an answer takes without a queue: that of the quickest round

	releases float64 // the share of the last round's calls that were releases, at most 0.5

	// The current round:
	began time.Time
	sums  [Released + 1]answers

	ended    int           // the number of calls so far
	heldBack time.Time     // when the gate last sent a request that had waited
	slow     time.Time     // when the store was last slow, or still had a backlog after that
	latest   time.Duration // how long the last answer took
	heard    time.Time     // when it came, or when an idle store got a call
	silent   bool          // a request was given up, and no answer has come since it was sent
	resumed  time.Time     // when the last stall ended
}

// answers sums up some answers.
type answers struct {
	count    int
	progress int // see [limit.progress]
	took     time.Duration
}

func (a answers) meanTime() time.Duration { return a.took / time.Duration(a.count) }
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

// allowed returns how many calls may be in flight for a caller with this deadline.
func (l *limit) allowed(now, deadline time.Time) int {
	if l.silent {
		return minCalls
	}
	rate := l.rate
	if r := l.round(); r.count >= minRound { // good news need not wait for the end of the round
		rate = max(rate, r.rate())
	}
	n := min(rate*l.target().Seconds(), max(rate*l.quick().Seconds(), maxCalls))
	if !deadline.IsZero() {
		n = min(n, rate*l.spare(now, deadline).Seconds())
	}
	return max(int(math.Ceil(n)), minCalls)
}

// spare returns how long the answer for a caller may take. That is the quickest answer, plus half of the remaining time.
func (l *limit) spare(now, deadline time.Time) time.Duration { return deadline.Sub(now)/2 + l.least/2 }

// inTime returns how many requests the store answers in a caller's spare time. The SQL stores queue requests apart from
// releases, so only the requests' share of the rate counts.
func (l *limit) inTime(now, deadline time.Time) int {
	return max(int(math.Ceil(l.rate*(1-l.releases)*l.spare(now, deadline).Seconds())), minCalls)
}

// guess returns how many requests may be in flight although the store has not shown that it can answer them.
func (l *limit) guess(now time.Time) int {
	switch {
	case l.silent:
		return 0
	case l.rate == 0:
		return fullCalls
	case now.Sub(l.slow) <= guessAfter, max(l.latest, now.Sub(l.heard)) > l.quick():
		return 0
	}
	return min(int(guessedRate*l.least.Seconds()), fullCalls)
}

// timeFor returns how long the store needs for n locks. Each is a request and a release.
func (l *limit) timeFor(n int) time.Duration {
	return time.Duration(float64(2*n) / cmp.Or(l.rate, guessedRate) * float64(time.Second))
}

// stalls reports whether nothing was answered for longer than an answer may take. That is an outage, not an overload.
func (l *limit) stalls(now time.Time) bool { return l.silent || now.Sub(l.heard) > l.target() }

// observe notes how a call has ended.
func (l *limit) observe(now time.Time, c Call, outcome Outcome) {
	took := max(now.Sub(c.sent), time.Microsecond)
	l.ended++
	switch {
	case outcome <= Released:
		if l.stalls(now) {
			l.resumed = now
		}
		l.heard, l.latest, l.silent = now, took, false
	case outcome == Unanswered && took > l.quick():
		// If no other call was answered meanwhile, the store's queue may be so long that each request is given up just
		// before its turn. Then that queue has to run empty.
		if l.silent = l.silent || !l.heard.After(c.sent); l.rate == 0 {
			return
		}
		outcome = Granted // a grant would have taken at least this long
	default:
		return
	}
	// The answers of a shared statement come together, and belong in one round. So a round lasts for some time.
	if round := l.round(); round.count >= minRound && now.Sub(l.began) >= round.meanTime()/2 {
		l.conclude(now, round.rate(), round.meanTime())
		released, asked := l.sums[Released].count, l.sums[Granted].count+l.sums[Refused].count
		l.began, l.releases = now, min(float64(released)/float64(released+asked), 0.5)
		clear(l.sums[:])
	}
	sum := &l.sums[outcome]
	*sum = answers{sum.count + 1, sum.progress + l.progress(c), sum.took + took}
	if l.rate == 0 {
		l.rate, l.least, l.began = sum.rate(), took, now
	}
}

// progress returns how many calls the store has done while c was in flight. Usually these are the c.load calls that were in
// flight when it was sent. Fewer have ended if c has overtaken some, as a quick release does. More have ended if c has waited
// for a locked row; those count half, because the store may queue their releases apart from the requests.
func (l *limit) progress(c Call) int {
	ended := l.ended - c.ended
	return min(max(c.load, ended/2), ended)
}

// conclude ends a round in which the store did rate calls a second, and an answer took this long.
func (l *limit) conclude(now time.Time, rate float64, took time.Duration) {
	if took < l.least || took > 2*l.least+maxSlack && rate*took.Seconds() <= 2*minCalls { // so few calls are no queue
		l.least = took
	}
	backlog := now.Sub(l.heldBack) < l.target()
	if took > l.quick() || backlog && now.Sub(l.slow) <= guessAfter {
		l.slow = now
	}
	switch {
	case !backlog && took <= l.target(): // the store has had too little work to show what it can do
		l.rate = max(l.rate, rate)
	case max(rate, l.rate) > 1.25*min(rate, l.rate): // the rate has changed: no queue, or the limit has fallen too far
		l.rate, l.aim = rate, 2*took+Slack
	default: // the store is at its capacity, so shorten its queue; l.rate stays, so that a slow rise adds up to a change
		l.slow, l.aim = now, l.target()*7/10
	}
}
