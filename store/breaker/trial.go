package breaker

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// trial is a call that the breaker has let through, and whose outcome counts toward opening or closing the breaker. The
// outcome is counted as a verdict: nil for a success, [errNeutral] for neither success nor failure, or else the
// failure.
type trial struct {
	store         *Store
	began         time.Duration // the breaker's age when the call began
	acquires      bool          // the call is an acquisition
	successCounts bool          // if false, only a failure counts

	closedPhase *Phase              // the phase in which the call began, if the breaker was closed
	report      func(verdict error) // otherwise this gives the verdict to gobreaker

	concluded sync.Once
}

// errNeutral is the verdict on a call that says nothing about the store's health. A nil verdict means success, and any
// other error means failure.
var errNeutral = errors.New("says nothing about the store")

// admit returns the [trial] that counts the outcome of a call, or nil if the breaker refuses the call.
//
// While the breaker is half-open, gobreaker allows a single call, the probe, to test whether the store is back. That
// probe may hang on a dead connection, so an extra probe may start each time that s.openFor has passed. The success of
// an extra probe is reported in place of the first probe's result. Its failure is ignored, because it may have had a
// shorter timeout than the first probe.
func (s *Store) admit() *trial {
	t := &trial{store: s, began: s.age()}
	if phase := s.phase.Load(); *phase == Closed {
		t.closedPhase = phase
		return t
	}

	report, err := s.cb.Allow()
	now := time.Now()
	s.notes.Lock()
	defer s.notes.Unlock()

	reportFirstProbe := s.notes.reportProbe
	probeOverdue := reportFirstProbe != nil && now.Sub(s.notes.probed) >= s.openFor
	switch {
	case err == nil:
		s.notes.reportProbe = report
		s.notes.probed = now
		s.notes.firstProbed = cmp.Or(s.notes.firstProbed, now)
		t.report = report
	case errors.Is(err, gobreaker.ErrTooManyRequests) && probeOverdue:
		s.notes.probed = now
		t.report = func(verdict error) {
			if verdict == nil {
				reportFirstProbe(nil)
			}
		}
	default:
		return nil
	}
	return t
}

// admitAcquire is like [Store.admit] for an acquisition, whose success always counts.
func (s *Store) admitAcquire() *trial {
	t := s.admit()
	if t != nil {
		t.acquires = true
		t.successCounts = true
	}
	return t
}

// admitHeld returns the [trial] that counts the outcome of a renewal or a release. Such a call is never refused, so nil
// means only that its outcome does not count.
//
// While the breaker is closed, only a failure counts. While it is half-open, the call may serve as the probe that tests
// whether the store is back, unless an acquisition is expected to do that.
func (s *Store) admitHeld() *trial {
	closed := *s.phase.Load() == Closed
	if !closed && !s.lacksProbe() {
		return nil
	}

	t := s.admit()
	if t != nil {
		t.successCounts = !closed
	}
	return t
}

// lacksProbe reports whether the breaker is half-open, and has refused no acquisition since it opened. In that case no
// caller is about to retry an acquisition, so another kind of call has to test whether the store is back.
func (s *Store) lacksProbe() bool {
	phase := phaseOf(s.cb.State())
	s.notes.Lock()
	defer s.notes.Unlock()
	return phase == HalfOpen && !s.notes.refused.After(s.notes.opened)
}

func (s *Store) age() time.Duration { return time.Since(s.created) }

// Observe implements [call.Observer]. It counts the outcome of the call. err is the call's error, and cancelCause is
// the reason why the call's context is canceled, or nil.
func (t *trial) Observe(err, cancelCause error) {
	v := verdict(err, cancelCause)
	if v == nil && t.acquires {
		t.store.responded.Store(int64(t.store.age()))
	}
	t.conclude(v)
}

// verdict returns what the outcome of a call says about the store: nil if the store is healthy, [errNeutral] if the
// outcome says nothing, and otherwise the failure to count. cancelCause is the reason why the call's context is
// canceled, or nil.
func verdict(err, cancelCause error) error {
	unavailable, _ := errors.AsType[*store.UnavailableError](err)
	busy := unavailable != nil && unavailable.Busy

	switch {
	case err == nil, errors.Is(err, store.ErrHeld), errors.Is(err, store.ErrLost), busy:
		return nil
	case errors.Is(err, store.ErrInvalid), errors.Is(err, store.ErrMisconfigured), call.IsAborted(err):
		return errNeutral
	case cancelCause == nil:
		return err
	case errors.Is(cancelCause, store.ErrLimit): // the call has timed out
		return cancelCause
	}
	return errNeutral // the caller has given up
}

// conclude counts the first verdict on the call, and ignores later ones. A verdict is nil for a success, [errNeutral]
// if the call says nothing about the store, and otherwise the failure.
//
// At a timeout, the timer and the returning store both report the call. The second one waits until the first verdict is
// counted, because otherwise the caller's next call could pass a breaker that is about to open.
func (t *trial) conclude(verdict error) {
	t.concluded.Do(func() { t.count(verdict) })
}

// count gives the verdict to gobreaker, as a neutral one if it must not affect the breaker.
func (t *trial) count(verdict error) {
	s := t.store
	switch {
	case verdict == nil && !t.successCounts:
		verdict = errNeutral
	case errors.Is(verdict, store.ErrLimit) && t.othersGotResponses(): // the store is overloaded, not down
		verdict = errNeutral
	case verdict != nil && !errors.Is(verdict, errNeutral):
		s.notes.Lock()
		s.notes.lastErr = verdict
		s.notes.Unlock()
	}

	if t.report != nil {
		t.report(verdict)
	} else {
		s.countWhileClosed(t.closedPhase, verdict)
	}
}

// othersGotResponses reports whether the store has responded to an acquisition during the second half of this call.
func (t *trial) othersGotResponses() bool {
	responded := time.Duration(t.store.responded.Load())
	halfway := (t.began + t.store.age()) / 2
	return responded > halfway
}

// countWhileClosed gives gobreaker the verdict on a call that began while the breaker was closed. It skips verdicts that
// would change nothing, so that calls to a healthy store never take gobreaker's mutex.
func (s *Store) countWhileClosed(phaseAtStart *Phase, verdict error) {
	stale := s.phase.Load() != phaseAtStart // the breaker has opened since, even if it is closed again now
	if stale || errors.Is(verdict, errNeutral) {
		return
	}

	if verdict == nil {
		wasFailing := s.failing.CompareAndSwap(true, false)
		if !wasFailing {
			return // there are no failures to reset
		}
	}

	// The call has already been made, but gobreaker accepts a verdict only through the function that Allow returns.
	report, err := s.cb.Allow()
	if err == nil {
		report(verdict)
	}
}
