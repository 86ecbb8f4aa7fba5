package limiter

import (
	"math"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

const (
	// Slack is how long requests should queue inside the store. It is long enough to keep batched statements full, and
	// short compared with the usual deadlines.
	Slack = 100 * time.Millisecond

	// maxSlack is the longest that requests may queue inside the store, because Unlock has to get through that queue too.
	maxSlack = 1200 * time.Millisecond

	// A store that batches statements keeps two of them in flight. With minCalls calls in flight, both statements are as
	// small as possible, and with fullCalls both are full.
	minCalls  = 2
	fullCalls = minCalls * store.MaxBatch

	// maxCalls bounds the memory that calls in flight use.
	maxCalls = 4 * fullCalls

	// guessedRate is the number of requests per second that a store is assumed to handle, unless it was congested within
	// the last troubleWindow. Each step of measuring takes a round trip, so without a guess a burst would time out on a
	// distant server before the limit had grown.
	guessedRate   = 4000
	troubleWindow = 10 * time.Second

	// remeasureEvery is how often the baseline latency is measured again.
	remeasureEvery = 20 * time.Second

	// A client that has been idle for forgetAfter starts again like a new one, because the store may have changed.
	forgetAfter = 30 * time.Second

	// A latency of up to plausible is accepted as the baseline however many calls were in flight. A longer one may be a
	// queue of the client's own making, so the time that the store needs for those calls is deducted.
	plausible = 4 * Slack

	// Without better knowledge, a store is assumed to complete slowRate calls per second. One that completes more than
	// fastRate keeps its baseline for as long as its latency stays nearly normal. That is about 500 locks per second if a
	// release takes as long as a grant, and up to 1,000 if releases are much quicker.
	slowRate = 100
	fastRate = 1000
)

// limit finds out how many calls may be in flight: as many as the store completes within the target latency.
//
// By Little's law, a store that responds in t while n calls are in flight completes n/t calls per second. But a long t
// can have two causes, and one response cannot tell them apart. It may be a queue, which fewer calls would shorten, or a
// slow network, which needs more calls. So the limit assumes a slow network, and doubles for as long as that changes the
// throughput. When the throughput stays the same, the store is at its capacity and the extra latency is a queue. Only
// then does the limit fall, until the queue is short or the throughput drops. It takes one such step after each round
// of responses (see [limit.conclude]). Assuming a queue first would reject callers while the server is idle.
//
// What counts as a short queue depends on the baseline, the latency without any queue. A quicker round lowers the
// baseline at once. Only a new measurement raises it (see [limit.measure]). If it could only fall, a store that has
// moved further away would look congested until the process restarts.
type limit struct {
	rate     float64       // the throughput in calls per second, as of its last significant change
	aim      time.Duration // the target latency that the last round chose; [limit.target] keeps it within bounds
	baseline time.Duration // zero until the first response
	former   time.Duration // the baseline before the client was last idle for long
	expires  time.Time     // requests that are sent from then on measure the baseline again

	round    round
	previous time.Duration // the latency of the round before
	counted  time.Time     // the time up to which round.busy has been counted

	heldBack  time.Time     // when the limiter last sent a request that had waited
	starved   time.Time     // when it last sent one that had waited for long, or whose queue was overloaded
	congested time.Time     // when there was last a sign of a queue inside the store
	latest    time.Duration // the latency of the last response, or the age of a request that was abandoned since
	heard     time.Time     // when the last response arrived, or when an idle store was sent a call
}

// normal returns the longest latency that is no sign of congestion: a call waits for the batched statement before its
// own, then for its own, and may queue for the Slack.
func (l *limit) normal() time.Duration { return 2*l.baseline + Slack }

// target returns the latency that the limit aims for. It is longer than normal while the limit assumes a slow network.
func (l *limit) target() time.Duration { return min(max(l.aim, l.normal()), 2*l.baseline+maxSlack) }

// callsIn returns how many calls the store completes in d. A round that shows a higher throughput counts before it ends.
func (l *limit) callsIn(d time.Duration) int {
	return int(math.Ceil(max(l.rate, l.round.rate) * d.Seconds()))
}

// spare returns the latency that a caller with this deadline can afford. That is the baseline plus half of the time that
// then remains. The maximum of an hour prevents an overflow.
func (l *limit) spare(now, deadline time.Time) time.Duration {
	if deadline.IsZero() {
		return time.Hour
	}
	return min(deadline.Sub(now)/2+l.baseline/2, time.Hour)
}

// allowed returns how many calls may be in flight when a caller with this much time to spare sends a request.
func (l *limit) allowed(now time.Time, spare time.Duration) int {
	if l.draining(now) {
		return l.callsIn(l.baseline / 2)
	}
	return min(l.callsIn(min(l.target(), spare)), maxCalls)
}

// draining reports whether the queue inside the store must run empty, so that the baseline can be measured. A drain costs
// throughput, so it happens only if the store was recently congested and the limit has delayed or rejected callers.
func (l *limit) draining(now time.Time) bool {
	return now.After(l.expires) && max(now.Sub(l.congested), now.Sub(l.starved)) <= troubleWindow
}

// guess returns how many requests may be in flight although the store has not shown that it can handle them. Any sign of
// a queue ends the guess. A distant store can be too slow for the caller even at a normal latency, so that is a sign too.
func (l *limit) guess(now time.Time, spare time.Duration) int {
	silence := now.Sub(l.heard)
	everCongested := !l.congested.IsZero()

	switch {
	case now.Sub(l.congested) <= troubleWindow:
		return 0
	case l.baseline == 0 && everCongested && silence < 2*l.former+Slack/2:
		// The store was congested before the client went idle, so the former baseline limits the guess. That ends when the
		// first response is overdue, because the store may have moved further away.
		return min(int(guessedRate*l.former.Seconds()), fullCalls)
	case l.baseline == 0 && silence <= 2*plausible: // a new client knows nothing, and assumes a distant store
		return fullCalls
	case max(l.latest, silence, l.round.sums[Granted].latency()) > l.normal(): // the store is slower than normal
		return 0
	case l.latest > max(spare, l.baseline+Slack): // the store is too slow for this caller
		return 0
	case everCongested && now.Sub(l.starved) <= troubleWindow:
		// The overload lasts, and only the limit has kept the queue short. The full guess would flood the store.
		return min(int(guessedRate*l.baseline.Seconds()), fullCalls, l.callsIn(l.target()))
	}
	return min(int(guessedRate*l.baseline.Seconds()), fullCalls)
}

// wake records that a call is sent while no other call is in flight.
func (l *limit) wake(now time.Time) {
	if now.Sub(l.counted) > forgetAfter {
		*l = limit{former: l.baseline, congested: l.congested}
	}
	l.counted = now
	if l.latest <= l.normal() {
		l.heard = now // a store that responded promptly and was then idle is not stalling
	}
}

// observe records how a call has ended, while the given number of other calls are still in flight.
func (l *limit) observe(now time.Time, c Call, outcome Outcome, others int) {
	took := max(now.Sub(c.sent), time.Microsecond)
	responded := outcome == Granted || outcome == Refused || outcome == Released
	if responded {
		endsOutage := took <= l.normal() && l.round.closes > 0 && l.silent(now)
		if endsOutage {
			l.endRound(now) // This comes first, because with this response the outage would look like a very slow store.
		}
		if l.round.stalled {
			l.round = round{}
			l.counted = now
			l.previous = 0
		}
		l.heard = now
		if c.request && !c.sent.Before(l.expires) {
			l.measure(now, took, max(c.load, others))
		}
	}

	// A slow call that exceeded the limit has proved the guess wrong. Waiting for the end of the round would let the next
	// burst in as well. The client's first calls prove nothing, because they also wait for the logins.
	slow := took > l.normal()
	if slow && !c.first && c.load > l.callsIn(l.target()) {
		l.congested = now
	}

	// A request that was abandoned late counts too, because behind a long queue no request may ever get a response.
	abandonedLate := outcome == Abandoned && slow
	timed := responded || abandonedLate
	elapsed := now.Sub(l.counted)
	if timed {
		l.latest = took
		if l.round.closes > 0 && l.round.busy+elapsed > l.round.closes {
			l.endRound(now)
		}
	}

	l.round.busy += elapsed
	l.counted = now
	if timed {
		l.round.add(outcome, took, l.previous)
	}
}

// silent reports whether the round consists mostly of abandoned requests, and no response has arrived for a while.
func (l *limit) silent(now time.Time) bool {
	slowest := l.round.slowest()
	mostlyAbandoned := l.round.sums[Abandoned].took > slowest.took/2
	return mostlyAbandoned && now.Sub(l.heard) > slowest.latency()/2
}

// endRound draws the conclusion from the current round, and begins the next one.
func (l *limit) endRound(now time.Time) {
	rate := l.round.rate
	slowest := l.round.slowest()

	// A store that does not respond has no throughput to measure. The next round begins with its first response.
	if l.silent(now) {
		// A flood looks just like an outage, and the old limit would repeat it as soon as the store has recovered.
		// After an outage, the lower limit costs only a round trip or two.
		if !l.round.stalled && slowest.count > l.callsIn(Slack) {
			l.rate /= 2
		}
		l.round = round{stalled: true}
		l.congested = now
		l.previous = slowest.latency()
		return
	}

	l.round = round{}
	l.conclude(now, rate, slowest.latency())
}

// conclude adjusts the limit to the throughput and the mean latency of a round.
//
// For example, take a store with a baseline of 10 ms whose latency rises to 300 ms. If its throughput has changed too, the
// next round aims for 700 ms, which allows twice the calls. If that round shows the same throughput, the extra calls have
// only queued. The target then falls to 490 ms, to 343 ms, and so on down to 120 ms.
//
// A low throughput is believed even under a light load. A minimum would help one client whose calls are occasionally
// slow, but many clients that each kept that minimum would flood a shared store for good.
func (l *limit) conclude(now time.Time, rate float64, took time.Duration) {
	l.baseline = min(l.baseline, took)
	if took > l.normal() {
		l.congested = now
	}

	backlog := now.Sub(l.heldBack) < l.target()
	switch {
	case l.draining(now) && took < l.normal(): // the queue has drained, so the throughput is low on purpose
		return
	case !backlog && took <= l.target(): // the store had too little work to show what it can do
		l.rate = max(l.rate, rate)
	case rate < l.rate/1.25 && took <= l.normal(): // this may be noise, or a pause between bursts
		l.rate /= 1.25
	case max(rate, l.rate) > 1.25*min(rate, l.rate): // there is no queue, or the limit has fallen too far
		l.rate = rate
		l.aim = 2*took + Slack
	case took < l.baseline*3/2: // there is no queue, but short deadlines let the throughput grow only slowly
		l.rate = max(l.rate, rate)
	default: // the store is at its capacity; l.rate stays as it is, so that a slow rise adds up to a change
		l.congested = now
		l.aim = l.target() * 7 / 10
	}

	l.previous = took

	// A store that is this fast at a nearly normal latency is not held back by its baseline. Draining would only idle it.
	if rate > fastRate && took < 2*l.normal() {
		l.expires = nextMeasurement(now)
	}
}

// measure updates an expired baseline with the latency of a request. calls is the number of calls that were in flight
// at the same time.
//
// A baseline that is too low rejects callers whom the store could serve. A baseline that is too high is worse: it lets
// the queue grow, the next measurement includes that queue, and in the end every response is too late. So the baseline
// rises only if the latency stays high for three round trips, and only if draining the queue has not lowered it.
func (l *limit) measure(now time.Time, took time.Duration, calls int) {
	wasQueue := l.baseline > 0 && l.draining(now) && took < l.previous*2/3
	if wasQueue && took > l.normal() { // the rest may be a queue too, or a slower network, so the drain continues
		l.previous = took // If the next response is no faster, the remaining latency comes from the network.
		return
	}

	if took > l.baseline*5/4 && !wasQueue {
		l.previous = max(l.previous, took)
		if now.Sub(l.expires) < 3*took {
			return
		}
		ownQueue := time.Duration(float64(calls) / max(l.rate, slowRate) * float64(time.Second))
		l.baseline = min(took, max(l.baseline, plausible, took-ownQueue))
	}

	// If the latency is still far from the baseline, the next request measures again.
	farBelow := took < l.baseline*2/3
	farAbove := took > l.baseline*5/4 && !wasQueue
	if farBelow || farAbove {
		l.expires = now
	} else {
		l.expires = nextMeasurement(now)
	}

	if l.rate == 0 || now.Sub(l.congested) > troubleWindow { // a low throughput in the past is no longer evidence
		l.rate = max(l.rate, slowRate)
	}

	// The store completes at least one call per latency. With a lower rate, a few requests that wait for locked rows would
	// fill the limit of a new client, and a set would not find its free name in time.
	l.rate = max(l.rate, l.round.rate, 1/took.Seconds())
	l.baseline = min(l.baseline, took)
	l.round = round{}
	l.counted = now.Add(-took)
}

// nextMeasurement returns when a baseline that was measured now expires, which is 10 to 30 s later. That time is a
// multiple of remeasureEvery on the wall clock, so that all clients of an overloaded store drain at the same moment.
// Otherwise each client would mistake the others' queue for network latency. The result keeps the monotonic reading of
// now.
func nextMeasurement(now time.Time) time.Time {
	onWallClock := now.Add(remeasureEvery).Round(remeasureEvery)
	return now.Add(onWallClock.Sub(now))
}
