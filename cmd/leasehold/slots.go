package main

import (
	"context"
	"maps"
	"slices"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/internal/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// furtherSlots returns the rows of a job's slots beyond the first n: those that are paused, and the names of the others.
// It knows the slots that have a row, and those that the history tells of.
func furtherSlots(ctx context.Context, st store.Inspector, name string, n int, history jobs.History) (paused []store.Lease, open []string) {
	rows := map[int]store.Lease{}
	for slot := range history.Slots(name) {
		rows[slot+1] = store.Lease{}
	}
	for _, r := range history {
		rows[humanize.SlotNumber(name, r.Name)] = store.Lease{}
	}
	for row, err := range (limited{st}).List(ctx, name+" (") {
		if err == nil {
			rows[humanize.SlotNumber(name, row.Name)] = row
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(rows)) {
		switch {
		case slot <= n:
		case jobs.IsPause(rows[slot]):
			paused = append(paused, rows[slot])
		default:
			open = append(open, humanize.SlotName(name, slot))
		}
	}
	return paused, open
}

// showSlots says who holds the slots of a semaphore with this name, if there are any. first is the name's own row, or zero.
func (a *app) showSlots(ctx context.Context, st store.Inspector, name string, first store.Lease) error {
	leases := []store.Lease{first}
	for _, prefix := range []string{name + " (", name + "/reader"} {
		if store.ValidateName(prefix) != nil {
			continue // too long for a slot
		}
		for l, err := range st.List(ctx, prefix) {
			if err != nil {
				a.notices.Fault("cannot tell whether it has slots: %s", a.brief(err))
				return nil
			}
			if leases = append(leases, l); len(leases) > store.MaxSurvey {
				break
			}
		}
	}
	for _, slots := range humanize.SlotsIn(leases) {
		if slots.Name != name {
			continue
		}
		rows := [][]string{{"SLOT", "HOLDER", "HELD FOR"}}
		for _, l := range slots.Taken {
			rows = append(rows, []string{display.Plain(l.Name), display.Jobs{}.Holder(l), humanize.Age(l, l.Acquired)})
		}
		return a.printf("\nTaken: %s\n%s", slots.Count(), display.Align(rows))
	}
	return nil
}
