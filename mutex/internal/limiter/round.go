package limiter

import (
	"cmp"
	"slices"
	"time"
)

// minRound is the smallest number of responses from which the limit draws a conclusion.
const minRound = 8

// A round is a period over which the limit measures the throughput and the latency of the store. It begins and ends with
// a response, so that it contains exactly the time that the store has spent on the calls that it counts.
type round struct {
	sums    sums
	busy    time.Duration // how long calls have been in flight
	closes  time.Duration // the value of busy at which the round ends, or zero if that is still open
	rate    float64       // the throughput so far in calls per second, or zero if there are too few responses
	stalled bool          // the round began during an outage
}

// sums holds the responses by outcome.
type sums [Untimed]responses

// responses is the sum of some responses.
type responses struct {
	count int
	took  time.Duration
}

func (r responses) latency() time.Duration { return r.took / time.Duration(max(r.count, 1)) }

func (r responses) plus(s responses) responses {
	return responses{count: r.count + s.count, took: r.took + s.took}
}

// slowest returns the kind of calls that took the most time in total. They determine the latency of the round. Only a
// grant waits for the disk, and quick refusals must not hide that. Nor must quick grants hide releases that pile up.
//
// Requests that wait for locked rows until they are abandoned must not make the whole store look slow. A single one is too
// few for a conclusion. Once there are enough, they are averaged with the grants.
func (r *round) slowest() responses {
	kinds := r.sums
	if kinds[Abandoned].count >= minRound {
		kinds[Granted] = kinds[Granted].plus(kinds[Abandoned])
	}
	return slices.MaxFunc(kinds[:], func(a, b responses) int { return cmp.Compare(a.took, b.took) })
}

// add counts a call that has ended. previous is the latency of the round before. It sets a minimum for the length of this
// round, whose first responses may all be quick releases.
func (r *round) add(outcome Outcome, took, previous time.Duration) {
	r.sums[outcome] = r.sums[outcome].plus(responses{count: 1, took: took})
	slowest := r.slowest()
	if slowest.count < minRound {
		return
	}

	// A call that is quicker than the slowest kind counts only in proportion to its latency. If grants take a second and
	// releases no time, then 100 locks per second need 100 calls in flight, and 200 would wait twice as long.
	latency := slowest.latency()
	done := r.sums[Granted].plus(r.sums[Refused]).plus(r.sums[Released])
	calls := min(float64(done.count), float64(done.took+r.sums[Abandoned].took)/float64(latency))
	r.rate = max(calls, 1) / max(r.busy, latency, previous/2).Seconds()

	// A round lasts for two latencies, because a shorter one would see only one or two batched statements. The responses to
	// a statement arrive together and belong in one round, so it then stays open for a moment longer.
	if r.closes == 0 && r.busy >= latency+previous {
		r.closes = r.busy + latency/20
	}
}
