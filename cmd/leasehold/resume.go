package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/client/slotname"
	"github.com/aaravsoft/leasehold/store"
)

func (a *app) newResume() *cobra.Command {
	var slots int
	cmd := &cobra.Command{
		Use:        "resume NAME",
		Short:      "End the pause of a job",
		SuggestFor: []string{"unpause", "enable"},
		Long: `End the pause of a job, so that it runs again at its next tick. The rest of the
last run's minimum hold stays in force, so the job does not run twice. If the
job has slots, all of them are resumed.

The exit code is 1 if the job is not paused.`,
		Example:           `  leasehold resume nightly`,
		Args:              nameArg,
		ValidArgsFunction: a.completeName,
		PreRunE:           checkGivenSlots(&slots),
		RunE: a.withStore(address.Existing, func(ctx context.Context, st address.Store, args []string) error {
			return a.resume(ctx, st, args[0], slots)
		}),
	}

	cmd.Flags().IntVar(&slots, "slots", 0, "resume only the first `N` slots (default: all)")
	return cmd
}

// resume resumes the first slots of a job. If slots is 0, it resumes all that are paused.
func (a *app) resume(ctx context.Context, st jobs.Store, name string, slots int) error {
	names := []string{name}
	for n := 2; n <= slots; n++ {
		names = append(names, slotname.Semaphore(name, n))
	}
	if slots == 0 {
		further, err := pausedSlots(ctx, st, name)
		if err != nil {
			return explainWait(ctx, st, name, err)
		}
		names = append(names, further...)
	}

	operator := jobs.NewOperator(st, requestTimeout)
	verdict := failf(codeNoMatch, "nothing to resume: %s is not paused in %s", display.Quote(name), a.address.Name())
	for _, slot := range names {
		rest, err := operator.Resume(ctx, slot)
		switch {
		case errors.Is(err, store.ErrNotFound):
		case err != nil:
			return a.unfinished(ctx, st, slot, err)
		case rest > 0:
			verdict = a.printf("%s is resumed; the minimum hold of its last run ends in %s\n",
				display.Quote(slot), display.Span(rest))
		default:
			verdict = a.printf("%s is resumed\n", display.Quote(slot))
		}
	}

	if paused, _ := furtherSlots(ctx, st, name, max(1, slots), nil); paused.Name != "" {
		a.notices.Fault("other slots are still paused, such as %s; give resume the --slots of the job",
			display.Quote(paused.Name))
	}
	return verdict
}

// pausedSlots returns the paused slots of a job, apart from the first. A name alone proves nothing, because "import (2025)"
// may be a job of its own, which must stay paused. So a record has to show that the name is a slot.
func pausedSlots(ctx context.Context, st jobs.Store, name string) (slots []string, _ error) {
	prefix := slotname.SemaphorePrefix(name)
	if hasRoom := store.ValidateName(prefix) == nil; !hasRoom {
		return nil, nil
	}

	var candidates []string
	for row, err := range (limited{st}).List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if jobs.IsPause(row) && slotname.Number(name, row.Name) > 0 {
			candidates = append(candidates, row.Name)
		}
	}
	if len(candidates) == 0 {
		return nil, nil
	}

	operator := jobs.NewOperator(st, requestTimeout)
	history, err := operator.ReadSlots(ctx, name)
	if err != nil {
		return nil, err
	}

	for _, slot := range candidates {
		own, err := operator.Read(ctx, slot)
		if err != nil {
			return nil, err
		}

		last, _ := own.Last()
		inHistory := slotname.Number(name, slot) <= slotsInHistory(history, name)
		if inHistory || own.Current().InSlotOf(name) || last.InSlotOf(name) {
			slots = append(slots, slot)
		}
	}
	return slots, nil
}
