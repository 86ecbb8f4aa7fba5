package jobs

import (
	"slices"
	"time"
)

// Failure returns the newest run that has gone wrong, unless a success has made up for it; see [Run.madeUpBy]. So a failure
// lasts while the next run is in progress. Neither the repetition of an earlier tick nor a run that was working beside it in
// another slot hides it.
//
// If a person has chosen the tick of that run, Failure returns the open failure with the latest tick instead, because a
// monitor alerts for that tick.
//
// The result depends only on the records. If it depended on a lock's row, it would change when that row is swept.
func (h History) Failure() (Run, bool) {
	open := h.openFailures(Run.wentWrong)
	switch {
	case len(open) == 0:
		return Run{}, false
	case open[0].hasGivenTick():
		return h.withLatestTick(open), true
	}
	return open[0], true
}

// furthestFailure returns the failure with the latest tick among those that no success has made up for, or the zero Run. A
// repetition that makes up for this failure also makes up for all the others, so no other has to be kept beyond [Kept].
//
// The history need not be settled. A run whose record says that it is running counts as crashed, unless it is the last one.
func (h History) furthestFailure() Run {
	last, _ := h.Last()
	return h.withLatestTick(h.openFailures(func(r Run) bool {
		crashed := r.Outcome == Running && r.Owner != last.Owner
		return crashed || r.wentWrong()
	}))
}

// openFailures returns the failed runs that no success has made up for, newest first.
func (h History) openFailures(failed func(Run) bool) (open []Run) {
	var successes []Run
	for _, r := range h {
		if r.Outcome == Succeeded {
			successes = append(successes, r)
		}
		if !failed(r) {
			continue
		}

		tick := h.tickSource(r).Tick
		if !slices.ContainsFunc(successes, func(success Run) bool { return r.madeUpBy(success, tick) }) {
			open = append(open, r)
		}
	}
	return open
}

// withLatestTick returns the first of the failures that count for the latest tick, or the zero Run if none counts for a tick.
func (h History) withLatestTick(failures []Run) (furthest Run) {
	for _, r := range failures {
		if h.tickSource(r).Tick.After(h.tickSource(furthest).Tick) {
			furthest = r
		}
	}
	return furthest
}

// tickSource returns the run whose tick a failure counts for, or the zero Run. That is the failure itself if it has a tick.
// Otherwise it is the success for the latest tick in the failure's slot. Other slots do not count, because each slot is
// pruned on its own, and pruning must not change the result.
func (h History) tickSource(failure Run) (source Run) {
	if !failure.Tick.IsZero() {
		return failure
	}
	for _, r := range h {
		if r.Name == failure.Name && r.Outcome == Succeeded && r.Tick.After(source.Tick) {
			source = r
		}
	}
	return source
}

// madeUpBy reports whether a success that is newer than the run ends its failure, which counts for the given tick.
//
// Only a tick that a person has chosen is compared. A run on schedule ends every failure, because a failed run can have a later tick
// if the schedule has been edited since, or if the clock of its machine was ahead.
func (r Run) madeUpBy(success Run, tick time.Time) bool {
	if success.hasGivenTick() && success.Tick.Before(tick) {
		return false
	}

	// Within a slot, the order decides, because two runs can have the same time.
	return success.Name == r.Name || r.overBefore(success)
}

// overBefore reports whether the run is known to have been over when a run in another slot began.
func (r Run) overBefore(other Run) bool {
	over := r.end()
	if r.Outcome == Unfinished { // a crash leaves no time, so the run may have outlasted any number of runs in other slots
		over = r.goneBy
	}
	beganTogether := other.Began.Equal(r.Began)
	return !over.IsZero() && !other.Began.Before(over) && !beganTogether
}
