package jobs

import (
	"context"
	"slices"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
	"github.com/aaravsoft/leasehold/store"
)

// Job is a job with all its slots. A plain job has one slot.
type Job struct {
	Name    string
	History History // of all slots together
	Current Run     // the pause if every slot is paused, or else the last run; zero if there is neither
}

// Paused reports whether every slot is paused, so that no run can begin.
func (j Job) Paused() bool { return j.Current.Outcome == Paused }

// NeedsAttention reports whether a run has gone wrong, and none has succeeded since. A job that is paused needs no
// attention, because an operator is already looking after it.
func (j Job) NeedsAttention() bool {
	_, failed := j.History.Failure()
	return failed && !j.Paused()
}

// OtherFailure returns the failed run that makes the job need attention, unless that run is the current one.
func (j Job) OtherFailure() (Run, bool) {
	failure, _ := j.History.Failure()
	return failure, j.NeedsAttention() && failure.Owner != j.Current.Owner
}

// ReadSlots returns the combined history of all slots of a semaphore. For a plain job it is the same as [Read].
func ReadSlots(ctx context.Context, st store.Inspector, name string) (History, error) {
	first, err := recordsOf(ctx, st, name)
	if err != nil {
		return nil, err
	}

	byName, err := list(ctx, st, rowsFrom(slotname.SemaphorePrefix(name)), func(slot string) bool {
		return slotname.Number(name, slot) > 1
	})
	if err != nil {
		return nil, err
	}
	byName[name] = first

	slots, err := settleSlots(ctx, st, name, furtherSlots(byName)[name], byName)
	return joinSlots(name, slots).History, err
}

// furtherSlots returns the jobs that have records, each with the names of its slots beyond the first. A name is both a slot
// and a job if some of its runs took it as a slot, and others did not.
func furtherSlots(byName map[string][]Run) map[string][]string {
	further := map[string][]string{}
	for name, runs := range byName {
		parts, _ := slotname.Parse(name)
		slot := isSlot(parts.Lock, name, byName)
		if slot {
			further[parts.Lock] = append(further[parts.Lock], name)
		}

		ranOnItsOwn := func(r Run) bool { return r.Outcome != Paused && jobOf(r) == name }
		isJob := !slot || slices.ContainsFunc(runs, ranOnItsOwn)
		if isJob && further[name] == nil {
			further[name] = []string{}
		}
	}
	return further
}

// isSlot reports whether the records say that name is one of the further slots of job. The record of a pause may not
// state its slot, so it is enough that the job's last run had that many slots.
func isSlot(job, name string, byName map[string][]Run) bool {
	number := slotname.Number(job, name)
	if number <= 1 {
		return false
	}

	first, _ := split(byName[job])
	ofJob := func(r Run) bool { return r.InSlotOf(job) }
	return number <= first.Slots(job) || slices.ContainsFunc(byName[name], ofJob)
}

// jobOf returns the name of the job that a run belongs to, according to its record.
func jobOf(r Run) string {
	if parts, ok := slotname.Parse(r.Name); ok && r.InSlotOf(parts.Lock) {
		return parts.Lock
	}
	return r.Name
}

// settleSlots returns the history of each slot of a job.
func settleSlots(
	ctx context.Context, st store.Inspector, job string, further []string, byName map[string][]Run,
) (map[string]History, error) {
	slots := map[string]History{}
	for _, name := range append([]string{job}, further...) {
		h, err := settle(ctx, st, byName[name])
		if err != nil {
			return nil, err
		}
		slots[name] = h
	}
	return slots, nil
}

// joinSlots combines the histories of a job's slots, which are given by their lock names.
func joinSlots(name string, slots map[string]History) Job {
	var all History
	for _, h := range slots {
		for _, r := range h {
			if r.Outcome == Paused || r.InSlotOf(name) {
				all = append(all, r)
			}
		}
	}

	// Slots run concurrently, so the runs that ended last need not be among those that began last. Keep them too.
	h, old := split(all)
	success, _ := all.Success() // split has sorted all
	ended, _ := all.endedLast(hasEnded)
	for _, r := range old {
		if r.Owner == success.Owner || r.Owner == ended.Owner {
			h = append(h, r)
		}
	}
	slices.SortFunc(h, newestFirst)

	current, paused := pauseOfAll(name, h, slots)
	if !paused {
		current = h.latest()
	}
	return Job{Name: name, History: h, Current: current}
}

// latest returns the newest run if that is still running. Otherwise it returns the run that ended last, which also decides
// whether the job needs attention.
func (h History) latest() Run {
	if newest, _ := h.Last(); newest.Outcome == Running {
		return newest
	}
	ended, _ := h.endedLast(hasEnded)
	return ended
}

// pauseOfAll reports whether every slot that the job's history knows of is paused. It returns the pause that ends first.
func pauseOfAll(job string, h History, slots map[string]History) (first Run, paused bool) {
	if !slots[job].Paused() {
		return Run{}, false
	}

	known := []string{job}
	for n := 2; n <= h.Slots(job); n++ {
		known = append(known, slotname.Semaphore(job, n))
	}
	for _, r := range h {
		known = append(known, r.Name)
	}

	var pauses []Run
	for _, name := range known {
		if !slots[name].Paused() {
			return Run{}, false
		}
		pauses = append(pauses, slots[name].Current())
	}
	return slices.MinFunc(pauses, func(a, b Run) int { return a.end().Compare(b.end()) }), true
}
