package gate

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

// sums holds the responses by outcome. The untimed ones are those to cleanups.
type sums [Untimed + 1]responses

// responses is the sum of some responses.
type responses struct {
	count int
	took  time.Duration
}

func (r responses) latency() time.Duration { return r.took / time.Duration(max(r.count, 1)) }

// slowest returns the responses of the outcome that took the most time in total. They determine the latency of the round.
// Only a grant waits for the disk, and quick refusals must not hide that. Nor must quick grants hide releases that pile up.
func (r *round) slowest() responses {
	return slices.MaxFunc(r.sums[:Untimed], func(a, b responses) int { return cmp.Compare(a.took, b.took) })
}

// add counts a call that has ended. previous is the latency of the round before. It sets a minimum for the length of this
// round, whose first responses may all be quick releases.
func (r *round) add(outcome Outcome, took, previous time.Duration) {
	r.sums[outcome].count++
	r.sums[outcome].took += took
	slowest := r.slowest()
	if slowest.count < minRound {
		return
	}
	// A call that is quicker than the slowest kind counts only in proportion to its latency. If grants take a second and
	// releases no time, then 100 locks per second need 100 calls in flight, and 200 would wait twice as long.
	latency, count, sum := slowest.latency(), 0, time.Duration(0)
	for _, s := range [...]Outcome{Granted, Refused, Released, Untimed} {
		count, sum = count+r.sums[s].count, sum+r.sums[s].took
	}
	calls := min(float64(count), float64(sum)/float64(latency))
	r.rate = max(calls, 1) / max(r.busy, latency, previous/2).Seconds()

	// A round lasts for two latencies, because a shorter one would see only one or two batched statements. The responses to
	// a statement arrive together and belong in one round, so it then stays open for a moment longer.
	if r.closes == 0 && r.busy >= latency+previous {
		r.closes = r.busy + latency/20
	}
}
