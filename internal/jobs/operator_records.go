package jobs

import (
	"context"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/call"
	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/internal/storeclock"
	"github.com/aaravsoft/leasehold/store"
)

// RecordByHand adds a run that has ended to the history of a job, and reports whether there is such a job. The run has
// held the job's lock without being scheduled. began is by this machine's clock.
func (o *Operator) RecordByHand(ctx context.Context, job string, run Run, began time.Time) (isJob bool, _ error) {
	history, err := o.ReadSlots(ctx, job)
	last, isJob := history.Last()
	if !isJob {
		return false, err
	}
	run.Slots = last.Slots // a repair without --slots does not change the job
	run.Began = storeclock.Now(last.row).Add(-time.Since(began))
	_, err = o.acquire(ctx, run.claim(last.Keep()))
	if err == nil {
		_, _ = call.Do(ctx, o.calls, "record", o.limit, func(ctx context.Context) (struct{}, error) {
			return struct{}{}, tidy(ctx, o.store, run.Name, last.Keep())
		})
	}
	return true, err
}

// RecordEnd notes that a row was deleted or changed just after it was read, if it was a pause.
func (o *Operator) RecordEnd(ctx context.Context, row store.Lease) {
	if IsPause(row) {
		o.recordPauses(ctx, row.Name, storeclock.Now(row))
	}
}

// recordPauses notes that earlier pauses have ended now, and adds the new one if there is any. A pause does not depend on
// its record, so there is no error.
func (o *Operator) recordPauses(ctx context.Context, name string, now time.Time, pauses ...Run) {
	if hides, _ := o.hidesRecords(ctx); !hides {
		return
	}
	_, _ = call.Do(ctx, o.calls, "record", o.limit, func(ctx context.Context) (struct{}, error) {
		earlier, _ := recordsOf(ctx, o.store, name)
		for _, r := range earlier {
			if r.Outcome == Paused && r.Began.Add(r.Took).After(now) {
				r.Took = now.Sub(r.Began)
				pauses = append(pauses, r)
			}
		}
		for _, r := range pauses {
			_, _ = o.store.Acquire(ctx, r.claim(store.MaxHold))
		}
		return struct{}{}, tidy(ctx, o.store, name, store.MaxHold)
	})
}

// hidesRecords reports whether the store follows rule S22. One that was written before that rule would list each record
// as a lock, for 35 days. The store is asked once, with a record that lasts for seconds.
func (o *Operator) hidesRecords(ctx context.Context) (bool, error) {
	if known := o.hides.Load(); known != nil {
		return *known, nil
	}
	hides, err := call.Do(ctx, o.calls, "record", o.limit, func(ctx context.Context) (bool, error) {
		owner := store.NewOwner("probe")
		c := store.Claim{Name: store.Records + owner, Owner: owner, TTL: limits.WholeMillis(o.limit), Record: true}
		if _, err := o.store.Acquire(ctx, c); err != nil {
			return false, err
		}
		defer func() { _, _ = o.store.Release(ctx, []store.Claim{c}) }() // or else it expires
		for _, err := range o.store.List(ctx, store.Records[:len(store.Records)-1]) {
			return false, err
		}
		return true, nil
	})
	if err != nil && !errors.Is(err, store.ErrInvalid) {
		return false, err
	}
	o.hides.Store(&hides)
	return hides, nil
}
