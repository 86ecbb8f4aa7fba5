package jobs

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/store"
)

// MayTakeTick reports whether the holder of a job's name may be another start that has yet to write the row of its tick.
// within is how long that write can take.
func MayTakeTick(held *store.HeldError, within time.Duration) bool {
	return !held.Done() && !byOperator(held) && humanize.Since(held.Lease, held.Lease.Acquired) < within
}

// TakenByHold returns a [*TickTakenError] if a run with a minimum hold has acquired the job's name since the tick was due,
// and nil otherwise. While a fleet moves to a schedule, that is how its old instances take a tick.
func (t Tick) TakenByHold(held *store.HeldError, minHold time.Duration, now time.Time) error {
	began := now.Add(-humanize.Since(held.Lease, held.Lease.Acquired))
	forThisTick := t.At.Sub(began) <= t.leeway()
	if minHold <= 0 || !forThisTick || byOperator(held) || !showsHold(held, minHold) {
		return nil
	}
	return &TickTakenError{Tick: t, Run: strings.TrimPrefix(held.Lease.Owner, store.Finished+"/"), Held: held}
}

// TickTakenError is the error of a start whose tick another run has taken.
type TickTakenError struct {
	Tick Tick
	Run  string           // the owner ID with which that run has held the job's lock
	Held *store.HeldError // has the job's name and the run's owner ID, with the times of the row that proves it
}

// TakenBy returns the error for a start of a job that has found the row of its tick.
func (t Tick) TakenBy(job string, row store.Lease) *TickTakenError {
	run := cmp.Or(ParseTick(row).Run, row.Owner)
	shown := store.Lease{
		Name:     job,
		Owner:    run,
		Acquired: row.Acquired,
		Renewed:  row.Renewed,
		Expires:  row.Expires,
		Left:     row.Left,
	}
	if store.IsFinished(row.Owner) {
		shown.Owner = store.FinishedOwner(run)
	}
	return &TickTakenError{Tick: t, Run: run, Held: &store.HeldError{Lease: shown}}
}

func (e *TickTakenError) Error() string {
	return fmt.Sprintf("the tick of %v was taken by %s", e.Tick, e.Run)
}

func (e *TickTakenError) Unwrap() error { return e.Held }

// TickOverError is the error of a start that is too late for its tick; see [Tick.Over]. It matches [store.ErrHeld].
type TickOverError struct{ Tick Tick }

func (e *TickOverError) Error() string {
	return fmt.Sprintf("the tick of %v is skipped, because it is too long ago to tell whether it has run; "+
		"the next tick is at %s", e.Tick, TickTime(e.Tick.Next))
}

func (e *TickOverError) Unwrap() error { return store.ErrHeld }
