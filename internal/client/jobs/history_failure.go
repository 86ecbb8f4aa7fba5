package jobs

import "slices"

// Failure returns the newest run that has gone wrong, unless a success has made up for it; see [Run.madeUpBy]. So a failure
// lasts while the next run is in progress. Neither the repetition of an earlier tick nor a run that was working beside it in
// another slot hides it.
//
// The result depends only on the records. If it depended on a lock's row, it would change when that row is swept.
func (h History) Failure() (Run, bool) {
	var successes []Run
	for _, r := range h {
		if r.Outcome == Succeeded {
			successes = append(successes, r)
		}
		if r.wentWrong() && !slices.ContainsFunc(successes, r.madeUpBy) {
			return r, true
		}
	}
	return Run{}, false
}

// furthestFailure returns the failure with the latest tick among those that no success has made up for, or the zero Run. A
// repetition that makes up for this failure also makes up for all the others, so no other has to be kept beyond [Kept].
//
// The history need not be settled. A run whose record says that it is running counts as crashed, unless it is the last one.
func (h History) furthestFailure() (furthest Run) {
	last, _ := h.Last()

	var successes []Run
	for _, r := range h {
		if r.Outcome == Succeeded {
			successes = append(successes, r)
		}

		crashed := r.Outcome == Running && r.Owner != last.Owner
		failed := crashed || r.wentWrong()
		if failed && r.Tick.After(furthest.Tick) && !slices.ContainsFunc(successes, r.madeUpBy) {
			furthest = r
		}
	}
	return furthest
}

// madeUpBy reports whether a success that is newer than the run ends its failure.
//
// Only a tick that a person has chosen is compared. A run on schedule ends every failure, because a failed run can have a later tick
// if the schedule has been edited since, or if the clock of its machine was ahead.
func (r Run) madeUpBy(success Run) bool {
	if success.hasGivenTick() && success.Tick.Before(r.Tick) {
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
