package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// This file pauses and resumes a job with all its slots, both for package mutex and for the CLI.

// SlotError means that a pause or a resume has failed at a slot, after it had dealt with the slots before that one.
type SlotError struct {
	Slot string
	Err  error
}

func (e *SlotError) Error() string { return fmt.Sprintf("stopped at slot %q: %v", e.Slot, e.Err) }

func (e *SlotError) Unwrap() error { return e.Err }

// These are the causes of a [SlotError] that do not come from the store.
var (
	ErrPauseEnded = errors.New("the pause of an earlier slot has ended during the wait; pause the job for longer")
	ErrNewSlot    = errors.New("the job has got this slot during the wait; pause the job again")
)

// UnknownSlotError means that nothing was paused, because the job may have more slots than its history shows.
type UnknownSlotError struct{ Slot string }

func (e *UnknownSlotError) Error() string {
	return fmt.Sprintf("nothing is paused, because %q looks like a slot that the job's history does not show", e.Slot)
}

// PauseHooks let the caller follow the pause of a job. None of them may be nil.
type PauseHooks struct {
	// CheckHolder returns an error if the caller must not wait for the holder of a row, because that holder waits for it.
	CheckHolder func(store.Lease) error

	Refused func(*store.HeldError)           // it is called for each refusal during a wait
	Paused  func(row store.Lease, slots int) // it is called for each slot, with the number of slots that are being paused
}

// PauseJob pauses all slots of the job that p names. found is the result of [Operator.FindSlots]. A name that has never run
// counts as a plain lock.
func (o *Operator) PauseJob(ctx context.Context, p Pause, found Slots, hooks PauseHooks) error {
	if open := found.FirstOpen(found.Count); open != "" && found.HasRun {
		return &UnknownSlotError{open}
	}
	if err := o.PauseSlots(ctx, p, found.Count, found, hooks); err != nil {
		return err
	}

	// During the wait, the job may have got more slots, or its first run may have been recorded.
	now, err := o.FindSlots(call.BeforeWrite(ctx), p.Name)
	if err != nil {
		return unknownOutcome("pause", err)
	}
	if open := now.FirstOpen(found.Count); open != "" && now.HasRun {
		return &SlotError{open, unknownOutcome("pause", ErrNewSlot)}
	}
	return nil
}

// PauseSlots pauses the first n slots of the job that p names, one by one. found may be zero. An error after the first slot
// is a [SlotError].
func (o *Operator) PauseSlots(ctx context.Context, p Pause, n int, found Slots, hooks PauseHooks) error {
	// Refuse before anything is paused, if possible. The last slot has the longest name.
	if err := p.OfSlot(n, n).Validate(); err != nil {
		return err
	}
	for _, row := range found.Rows {
		if row.Left <= 0 || slotname.Number(p.Name, row.Name) > n {
			continue
		}
		if err := hooks.CheckHolder(row); err != nil {
			return err
		}
	}

	refused := func(held *store.HeldError) error {
		if err := hooks.CheckHolder(held.Lease); err != nil {
			return err
		}
		hooks.Refused(held)
		return nil
	}

	row, err := o.Pause(ctx, p.OfSlot(1, n), refused)
	if err != nil {
		return err
	}
	hooks.Paused(row, n)

	firstEnd := row.Expires // a minimum hold can make any of the pauses longer than the others
	for number := 2; number <= n; number++ {
		slot := p.OfSlot(number, n)
		row, err := o.Pause(ctx, slot, refused)
		switch {
		case errors.Is(err, store.ErrUnavailable): // the call has had an effect, even if this statement has had none
			return &SlotError{slot.Name, unknownOutcome("pause", err)}
		case err != nil:
			return &SlotError{slot.Name, err}
		case !clock.DatabaseTime(row).Before(firstEnd):
			return &SlotError{slot.Name, unknownOutcome("pause", ErrPauseEnded)}
		}

		hooks.Paused(row, n)
		if row.Expires.Before(firstEnd) {
			firstEnd = row.Expires
		}
	}
	return nil
}

// OfSlot returns the request for one of the slots of the job that p names.
func (p Pause) OfSlot(number, slots int) Pause {
	p.Name = slotname.Semaphore(p.Name, number)
	if slots > 1 {
		p.Slot = number
	}
	return p
}

// ResumeJob resumes the first n slots of a job, or all its slots if n is 0. It calls resumed for each slot that was paused,
// with the result of [Operator.Resume]. An error after the first slot is a [SlotError].
func (o *Operator) ResumeJob(ctx context.Context, job string, n int, resumed func(slot string, rest time.Duration)) error {
	found := Slots{Count: n}
	if n == 0 {
		var err error
		found, err = o.FindSlots(call.BeforeWrite(ctx), job)
		if err != nil {
			return err
		}
	}

	// Try the slots that had no pause in the list too, because the list may have come from a replica that is behind.
	var slots []string
	for number := 1; number <= found.Count; number++ {
		slots = append(slots, slotname.Semaphore(job, number))
	}
	slots = append(slots, found.alsoPaused...)

	for _, slot := range slots {
		rest, err := o.Resume(ctx, slot)
		switch {
		case err == nil:
			resumed(slot, rest)
		case errors.Is(err, store.ErrNotFound):
		case slot == job:
			return err
		default:
			return &SlotError{slot, err}
		}
	}
	return nil
}
