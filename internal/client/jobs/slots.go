package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// isSlot reports whether name is one of the slots of job beyond the first. No other function decides that.
//
// The form of the name is not enough, because "import (2025)" may be a job of its own. The job must also be known to have
// that many slots, or one of the given records of the name must state that it was taken as that slot.
func isSlot(job, name string, knownSlots int, records ...Run) bool {
	number := slotname.Number(job, name)
	statesSlot := func(r Run) bool {
		if r.Slot == 0 { // version 2 of the record has only the size of the semaphore
			return number <= r.Slots
		}
		return number == r.Slot
	}
	return number > 1 && (number <= knownSlots || slices.ContainsFunc(records, statesSlot))
}

// job returns the name of the job that a run belongs to, according to its own record.
func (r Run) job() string {
	if parts, ok := slotname.Parse(r.Name); ok && isSlot(parts.Lock, r.Name, 0, r) {
		return parts.Lock
	}
	return r.Name
}

// slotCount returns the greatest number of slots that the runs of a job show, and at least 1. Every run counts, because the
// instances need not agree on that number, and a manual run may have omitted it.
func slotCount(job string, runs []Run) int {
	count := 1
	for _, r := range runs {
		if r.Outcome != Paused && r.job() == job {
			count = max(count, r.Slots, slotname.Number(job, r.Name))
		}
	}
	return min(count, store.MaxSurvey)
}

// Slots is what the table shows about the slots of a job.
type Slots struct {
	Count  int  // the number of slots that the job's runs show, and at least 1
	HasRun bool // if it is false, Count is only a guess

	// Rows has the rows of the slots beyond the first, in order. A semaphore without a history is known only by the names of
	// its rows, so a row that looks like a slot is included unless its own history shows that it is a separate job.
	Rows []store.Lease

	job        string
	alsoPaused []string // the slots beyond Count that were paused as slots of the job
}

// FirstOpen returns the name of the first slot beyond the first n that is not paused, or "".
func (s Slots) FirstOpen(n int) string {
	rows := map[string]store.Lease{}
	for _, row := range s.Rows {
		rows[row.Name] = row
	}
	for number := n + 1; number <= s.Count; number++ {
		if name := slotname.Semaphore(s.job, number); !IsPause(rows[name]) {
			return name
		}
	}

	open, _ := s.first(n, func(row store.Lease) bool { return !IsPause(row) })
	return open.Name
}

// FirstPaused returns the row of the first slot beyond the first n that is paused.
func (s Slots) FirstPaused(n int) (store.Lease, bool) { return s.first(n, IsPause) }

// PartlyPaused reports whether some slots are paused, and others are not. If so, it returns the row of the first slot that
// is paused, and the name of the first that is not. first is the row of the first slot, or the zero Lease.
func (s Slots) PartlyPaused(first store.Lease) (paused store.Lease, open string, partly bool) {
	rows := map[string]store.Lease{s.job: first}
	for _, row := range s.Rows {
		rows[row.Name] = row
	}
	return partlyPaused(s.job, s.Count, rows, IsPause)
}

// partlyPaused is [Slots.PartlyPaused] for any evidence of a pause, such as a lock's row or its history. The job has count
// slots, and any further ones that are in byName.
func partlyPaused[T any](job string, count int, byName map[string]T, isPaused func(T) bool) (paused T, open string, _ bool) {
	names := slices.Concat(slotNames(job, count), slices.Collect(maps.Keys(byName)))
	slices.SortFunc(names, func(a, b string) int { return slotname.Number(job, a) - slotname.Number(job, b) })

	firstPaused := slices.IndexFunc(names, func(name string) bool { return isPaused(byName[name]) })
	firstOpen := slices.IndexFunc(names, func(name string) bool { return !isPaused(byName[name]) })
	if firstPaused < 0 || firstOpen < 0 {
		return paused, "", false
	}
	return byName[names[firstPaused]], names[firstOpen], true
}

// slotNames returns the lock names of the first count slots of a job.
func slotNames(job string, count int) (names []string) {
	for number := 1; number <= count; number++ {
		names = append(names, slotname.Semaphore(job, number))
	}
	return names
}

func (s Slots) first(n int, wanted func(store.Lease) bool) (store.Lease, bool) {
	for _, row := range s.Rows {
		if slotname.Number(s.job, row.Name) > n && wanted(row) {
			return row, true
		}
	}
	return store.Lease{}, false
}

// FindSlots reads the slots of a job. The caller can pass runs that it has not written to the store yet.
func (o *Operator) FindSlots(ctx context.Context, job string, unwritten ...Run) (Slots, error) {
	slots, err := o.calls.Read(ctx, "list", o.limit, func(ctx context.Context) (Slots, error) {
		rows, err := rowsLikeSlots(ctx, o.store, job)
		if err != nil && !rejectsPrefix(err) {
			return Slots{}, err
		}

		byName, err := recordsOfSlots(ctx, o.store, job, unwritten)
		if err != nil && !rejectsPrefix(err) {
			return Slots{}, err
		}

		history, err := settleJob(ctx, o.store, job, byName)
		return newSlots(job, history, rows, byName), err
	})
	return slots, call.WithoutEffect(err)
}

// rejectsPrefix reports whether a List has failed because the store cannot have such rows. For example, the name may have no
// room for the number of a slot, or a wrapper may not allow records.
func rejectsPrefix(err error) bool { return errors.Is(err, store.ErrInvalid) }

// rowsLikeSlots returns the rows whose names have the form of a further slot of a job, in the order of their numbers.
func rowsLikeSlots(ctx context.Context, st store.Inspector, job string) (rows []store.Lease, _ error) {
	prefix := slotname.SemaphorePrefix(job)
	if err := store.ValidateName(prefix); err != nil {
		return nil, err
	}

	byNumber := map[int]store.Lease{}
	for row, err := range st.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if number := slotname.Number(job, row.Name); number > 1 {
			byNumber[number] = row
		}
	}

	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		rows = append(rows, byNumber[number])
	}
	return rows, nil
}

// newSlots sorts out the rows that look like slots of a job. byName has the records of their names.
func newSlots(job string, history History, rows []store.Lease, byName map[string][]Run) Slots {
	s := Slots{job: job, Count: slotCount(job, history)}
	_, s.HasRun = history.Last()

	// A slot that has a row counts even if its last run is too old to be in the history of the job.
	own := map[string]History{}
	for _, row := range rows {
		own[row.Name], _ = split(byName[row.Name])
		if last, _ := own[row.Name].Last(); isSlot(job, row.Name, 0, last) {
			s.Count = max(s.Count, slotname.Number(job, row.Name))
		}
	}

	for _, row := range rows {
		_, ran := own[row.Name].Last()
		pause, _ := own[row.Name].find(func(r Run) bool { return r.Outcome == Paused })

		switch {
		case isSlot(job, row.Name, s.Count):
		case IsPause(row) && isSlot(job, row.Name, s.Count, pause):
			s.alsoPaused = append(s.alsoPaused, row.Name)
		case ran: // it is a separate job
			continue
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}
