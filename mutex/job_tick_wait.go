package mutex

import (
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
)

// tickWait decides whether a [tickStart] tries again after an attempt has failed. It makes no request and reads no clock.
type tickWait struct {
	tick       jobs.Tick
	began      time.Time
	wait       time.Duration // from WithWait; negative without that option
	minHold    time.Duration
	takeLimit  time.Duration // see [tickStart.takeLimit]
	hasReaders bool          // the lock is an RWLock

	outage      time.Duration // the time from began to the last attempt that found the store unavailable
	inLineUntil time.Time     // zero until the start waits in line for the name
	otherRun    string        // the owner ID of a holder of the name that is known to work on another tick
	newHolder   string        // the owner ID of the last holder of the name that may have been about to take the tick
}

// verdict returns the error that ends the start, or nil if the start should try again. err is the error of its last attempt.
func (w *tickWait) verdict(err error, now time.Time) error {
	if _, taken := errors.AsType[*jobs.TickTakenError](err); taken {
		return err
	}

	waited := now.Sub(w.began)
	if errors.Is(err, ErrUnavailable) && waited < w.storeWait() {
		w.outage = max(waited, time.Millisecond)
		return nil
	}

	held, refused := errors.AsType[*HeldError](err)
	if !refused {
		return err
	}

	// Look again, because only the tick's row can show whether the holder of the name does the work.
	if jobs.MayTakeTick(held, w.takeLimit) && waited < max(w.storeWait(), w.takeLimit) {
		w.watchNewHolder(held)
		return nil
	}
	if taken := w.tick.TakenByHold(held, w.minHold, now); taken != nil && held.Lease.Owner != w.otherRun {
		return taken
	}

	w.inLineUntil = w.endOfWait(held)
	if now.Before(w.inLineUntil) {
		return nil
	}
	return err
}

// watchNewHolder makes a start get in line if one new holder follows another, as in a backfill, which would otherwise keep
// it out. A start with a minimum hold must not do that, because it could wait out the hold that has taken its tick.
func (w *tickWait) watchNewHolder(held *HeldError) {
	changed := w.newHolder != "" && w.newHolder != held.Lease.Owner
	w.newHolder = held.Lease.Owner
	if changed && w.minHold == 0 {
		w.inLineUntil = w.endOfWait(held)
	}
}

// storeWait returns how long the start waits for a store that is unavailable.
func (w *tickWait) storeWait() time.Duration {
	if w.wait < 0 {
		return w.tick.StoreWait(w.minHold)
	}
	return w.wait
}

// endOfWait returns until when a refused start waits for the name. It returns the zero time if the start does not wait.
func (w *tickWait) endOfWait(held *HeldError) time.Time {
	waitsForReaders := w.hasReaders && refusalWithoutWriter(held) != nil // they do not do the job's work
	switch {
	case w.wait > 0:
		return w.began.Add(w.wait)
	case w.wait < 0 && waitsForReaders:
		return w.tick.Next
	}
	return time.Time{}
}

// lateness returns how long an unavailable store has delayed a run that begins at now. A wait in line does not count.
func (w *tickWait) lateness(now time.Time) time.Duration {
	if w.outage > 0 && w.inLineUntil.IsZero() {
		return now.Sub(w.began)
	}
	return w.outage
}
