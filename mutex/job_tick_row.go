package mutex

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// lockTickRow acquires the tick's row, and attaches it to the job's lock, which then releases it too. A repetition goes on
// without the row if no other start can take the tick either.
func (s *tickStart) lockTickRow(ctx context.Context, o options, job result) error {
	hold := s.tick.Hold(time.Now())
	if s.repeat && hold <= 0 { // the tick is over, even for an instance whose clock is behind
		return nil
	}

	run := jobs.TakenTick{At: s.tick.At, Run: job.guard.Owner()}
	s.tried = append(s.tried, run.Run)
	got := s.lock(ctx, s.row, s.rowOptions(o, run, hold))

	held, refused := errors.AsType[*HeldError](got.err)
	if refused && s.repeat && s.expiresEarly(held.Lease) {
		if err := s.standInForRetry(ctx, held.Lease); err != nil {
			return err
		}
		got = s.lock(ctx, s.row, s.rowOptions(o, run, hold))
		held, refused = errors.AsType[*HeldError](got.err)
	}

	taken := refused && ctx.Err() == nil
	switch {
	case taken && s.repeat:
		return s.keepTaken(ctx, held.Lease)
	case taken:
		return s.takenError(ctx, o, held.Lease)
	case got.err != nil:
		return s.notTaken(got.err)
	}

	job.held.tick.Store(&heldTick{guard: got.guard, held: got.held})
	return nil
}

// rowOptions returns the options with which a run that has the options o locks the row of its tick.
func (s *tickStart) rowOptions(o options, run jobs.TakenTick, hold time.Duration) options {
	forRow := options{metadata: run.Metadata(), parent: context.Background()}
	if o.reopenOnCrash || s.retryIsDue {
		forRow.holdAtUnlock = hold // after a crash, the row expires like any other lock
	} else {
		forRow.minHold = hold
	}
	return forRow
}

func (s *tickStart) notTaken(why error) error {
	return fmt.Errorf("taking the tick of %v: %w", s.tick, why)
}

// expiresEarly reports whether the row of an unfinished run will leave the tick free, as it does with [WithReopenOnCrash].
// Without that option, the row lasts until the tick is over.
func (s *tickStart) expiresEarly(row store.Lease) bool {
	return !store.IsFinished(row.Owner) && !s.tick.Over(time.Now().Add(row.Left))
}

// standInForRetry deletes the row of a run that is due to be retried, so that a repetition can take the tick. That run no
// longer holds the job's name, so its row protects no work. A repetition that fails must not cancel the retry, so it then
// keeps the tick only if it succeeds.
func (s *tickStart) standInForRetry(ctx context.Context, row store.Lease) error {
	backoff.Sleep(ctx, jobs.WriteDelay) // a run that has just succeeded finishes its row meanwhile, and that row then stays
	s.retryIsDue = true
	claim := store.Claim{Name: s.row, Owner: row.Owner, Record: true}
	if _, err := s.client.probes.Release(ctx, s.timing.callTimeout(), []store.Claim{claim}, nil); err != nil {
		return s.notTaken(err)
	}
	return nil
}

// keepTaken marks the row of a tick that is being repeated as finished. The run that has written the row no longer holds the
// job's name, but it may only be frozen or cut off. It could then still give the tick back, and a later start would run it
// again. Its release cannot delete a finished row, because that has another owner.
func (s *tickStart) keepTaken(ctx context.Context, row store.Lease) error {
	if store.IsFinished(row.Owner) {
		return nil
	}

	claim := store.Claim{Name: s.row, Owner: row.Owner, Record: true}
	hold := min(limits.WholeMillis(row.Expires.Sub(row.Acquired)), store.MaxHold)
	results, err := s.client.probes.Finish(ctx, s.timing.callTimeout(), claim, hold, nil)
	if err == nil && results[0].Err != nil {
		err = errTickGivenBack
	}
	if err != nil {
		return s.notTaken(err)
	}
	return nil
}

// errTickGivenBack counts as an outage, so that the start makes another attempt, which finds the tick free.
var errTickGivenBack = &UnavailableError{Op: "acquire", Err: errors.New("another run has just given the tick back")}

// heldTick is the lock on the row of a tick. It belongs to the lock of the job, and ends with that lock.
type heldTick struct {
	guard *Guard
	held  *heldLock
}

// needsSuccess reports whether only a success keeps the tick, as with [WithReopenOnCrash].
func (t *heldTick) needsSuccess() bool { return t.held.holdAtUnlock > 0 }

// lose stops the renewals of the row, which would tell other starts that the run is still working.
func (t *heldTick) lose() { t.held.control.Report(guard.Now(), store.ErrLost) }

// release marks the row as finished, or deletes it if the tick may run again. It returns within the given time.
func (t *heldTick) release(reopen bool, within time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()

	t.held.unused.Store(reopen)
	_ = t.guard.UnlockContext(ctx) // if the release fails, the cleaner retries it
}
