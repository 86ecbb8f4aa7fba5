package breaker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// errNeutral is the verdict on a call that says nothing about the store. Nil means success, and any other error means
// failure.
var errNeutral = errors.New("says nothing about the store")

// watch returns a function that reports the verdict on a call, once. If ctx ends earlier, it decides the verdict, so
// that a hanging probe does not block the next one. successes says whether a success counts.
func (s *Store) watch(ctx context.Context, done func(error), successes bool) (report func(error)) {
	var once sync.Once
	began := s.age()
	settle := func(verdict error) {
		once.Do(func() {
			switch {
			case verdict == nil && !successes:
				verdict = errNeutral
			case errors.Is(verdict, store.ErrLimit) && time.Duration(s.answered.Load()) > (began+s.age())/2:
				verdict = errNeutral // the store has answered others in the second half of this call: it is overloaded, not down
			case verdict != nil && !errors.Is(verdict, errNeutral):
				s.notes.Lock()
				s.notes.last = verdict
				s.notes.Unlock()
			}
			done(verdict)
		})
	}
	if s.crowded(began) {
		return settle
	}
	stop := context.AfterFunc(ctx, func() { settle(ended(ctx)) })
	return func(verdict error) {
		stop()
		settle(verdict)
	}
}

func (s *Store) age() time.Duration { return time.Since(s.created) }

// crowded counts a call, and reports whether more than Failures have begun within a millisecond. If the store hangs, the
// first ones are enough to show it. So the others count when they return, which costs much less.
func (s *Store) crowded(age time.Duration) bool {
	s.notes.Lock()
	defer s.notes.Unlock()
	if age-s.notes.burst >= time.Millisecond {
		s.notes.burst, s.notes.calls = age, 0
	}
	s.notes.calls++
	return s.notes.calls > s.cfg.Failures
}

// verdict returns what the outcome of a call says about the store.
func verdict(ctx context.Context, err error) error {
	unavailable, _ := errors.AsType[*store.UnavailableError](err)
	switch {
	case err == nil, errors.Is(err, store.ErrHeld), errors.Is(err, store.ErrLost), unavailable != nil && unavailable.Busy:
		return nil
	case errors.Is(err, store.ErrInvalid), errors.Is(err, store.ErrMisconfigured):
		return errNeutral
	case ctx.Err() != nil:
		return ended(ctx)
	}
	return err
}

// ended distinguishes a store that has reached the time limit from a caller who has left.
func ended(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, store.ErrLimit) {
		return cause
	}
	return errNeutral
}
