package ownership

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// HandOffTo retires the ID, and asks the store once to hand off its row to the successor, whose process has waited for
// the given time. It reports whether that succeeded within limit. If so, the successor's next Acquire returns the grant
// without a request. Otherwise the caller continues with Release.
//
// The statement may be applied at any later time. That is safe, because no work depends on this tracker's row any more,
// and for the successor it is just another Acquire with an unknown outcome.
func (t *Tracker) HandOffTo(successor *Tracker, waited, limit time.Duration) bool {
	t.on(evEnd)

	claim := successor.claim
	claim.Predecessor = t.claim.Owner
	claim.Waited = waited

	// The limit is a deadline of the context, because the breaker would count a call timeout as a failure.
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	res := successor.send(ctx, successor.limit, claim)
	successor.keep(res)

	switch {
	case res.Kind == Granted:
		t.on(evSend, evReleased)
	case successor.Doubtful():
		t.on(evHandoffUnclear)
	}
	return res.Kind == Granted
}

// Release retires the ID and deletes its row. While the store is unavailable, it retries for at most within. If within
// is zero, it makes one attempt.
//
// The error is nil if the row was still valid and is now deleted. If the row was not valid, the error matches
// [store.ErrLost], and holder is the owner of the name's current row, if any. After any other error the release is not
// confirmed, and the caller should give the tracker to [Cleaner.Adopt].
//
// If hold is positive, the name stays locked until that much time has passed since the grant, by way of
// [store.Finisher].
func (t *Tracker) Release(within, hold time.Duration) (holder string, _ error) {
	t.hold = hold
	if hold > 0 {
		t.on(evEndAndKeep)
	} else {
		t.on(evEnd)
	}
	return t.retry(context.Background(), within, t.calls.Release)
}

// TryRelease is like Release, but makes only one call to the store.
func (t *Tracker) TryRelease(ctx context.Context) (holder string, _ error) {
	t.on(evEnd)
	return t.releaseOnce(ctx, time.Now().Add(t.limit), t.calls.Release, nil)
}

// CleanUp deletes the row of an ID that was given up. It retries like Release, for at most within or until ctx is done.
// It may be called again.
func (t *Tracker) CleanUp(ctx context.Context, within time.Duration) error {
	_, err := t.retry(ctx, within, t.calls.CleanUp)
	if errors.Is(err, store.ErrLost) && t.current().release == settled {
		return nil
	}
	return err
}

var releaseBackoff = backoff.Policy{Min: 25 * time.Millisecond, Max: 400 * time.Millisecond}

type (
	lateFunc = func([]store.Result, error)
	send     func(ctx context.Context, limit time.Duration, claims []store.Claim, late lateFunc) ([]store.Result, error)
)

// retry makes attempts until the store responds to one of them. The late success of a hung attempt counts too, because
// the store may just be slow.
func (t *Tracker) retry(ctx context.Context, within time.Duration, send send) (holder string, _ error) {
	began := time.Now()
	unclear := false
	var success lateSuccess
	late := success.record

	limit := t.limit
	if within > 0 {
		limit = min(limit, max(within/3, limits.MinRelease)) // leaves time for a new connection after two dead ones
	}

	now := began
	for n := 0; ; n++ {
		left := cmp.Or(within, limit) - now.Sub(began)
		end := now.Add(min(left, limit))
		holder, err := t.releaseOnce(ctx, end, send, late)
		if errors.Is(err, store.ErrLost) && t.current().release == clearing {
			_, _ = t.releaseOnce(ctx, end, send, nil) // if this fails, the cleaner retries it
		}
		if !errors.Is(err, store.ErrUnavailable) {
			return holder, err // a retry would not help
		}
		unclear = unclear || errors.Is(err, store.ErrUnclear)

		wait := backoff.Jitter(releaseBackoff.Delay(n))
		why := err
		if failed, ok := errors.AsType[*store.UnavailableError](err); ok {
			wait = max(wait, failed.RetryAfter)
			why = failed.Err
		}

		if n == 0 { // from now on, the late success of an earlier attempt ends the wait
			var stop context.CancelFunc
			ctx, stop = success.watch(ctx) //nolint:fatcontext // only once
			defer stop()
		}
		again := wait < within-time.Since(began)
		if again {
			again = backoff.Sleep(ctx, wait)
		}
		if success.happened() {
			t.on(evSend, evReleased)
			return t.claim.Owner, nil
		}
		if again {
			now = time.Now()
			continue
		}

		if unclear && !errors.Is(err, store.ErrUnclear) { // an earlier attempt may have deleted the row
			err = &store.UnavailableError{Op: "release", Unclear: true, Err: call.WithoutClass(why)}
		}
		return holder, err
	}
}

// lateSuccess notices when a hung release succeeds after all.
type lateSuccess struct {
	mu       sync.Mutex
	released bool
	cancel   context.CancelFunc // nil until the first attempt has failed
}

// record takes the late result of a release. It ignores a failure, because then the next attempt decides.
func (s *lateSuccess) record(results []store.Result, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err == nil && results[0].Err == nil {
		s.released = true
		if s.cancel != nil {
			s.cancel()
		}
	}
}

// watch returns a context that is canceled by a late success.
func (s *lateSuccess) watch(ctx context.Context) (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()

	ctx, s.cancel = context.WithCancel(ctx)
	if s.released {
		s.cancel()
	}
	return ctx, s.cancel
}

func (s *lateSuccess) happened() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.released
}

// releaseOnce sends the statement that the state machine asks for, and reports the result to it. It returns by end.
func (t *Tracker) releaseOnce(ctx context.Context, end time.Time, send send, late lateFunc) (holder string, err error) {
	t.on(evBegin)

	// As long as the predecessor has the row, a delayed handoff can still give it to this ID. So a release of this ID is
	// final only after that of the predecessor.
	if p := t.Predecessor; p != nil && p.current().release != settled {
		_, err := p.releaseOnce(ctx, end, send, nil)
		if err != nil && !errors.Is(err, store.ErrLost) {
			return holder, err
		}
	}

	if err := t.awaitTurn(ctx, end); err != nil {
		return holder, &store.UnavailableError{Op: "release", Err: err}
	}
	defer t.releasing.Release(1)
	limit := time.Until(end)

	var results []store.Result
	s := t.on(evSend)
	switch {
	case s.release == finishing:
		results, err = t.calls.Finish(ctx, limit, t.claim, t.hold, late)
	case s.release == clearing:
		broken := store.Claim{Name: t.claim.Name, Owner: store.BrokenOwner(t.claim.Owner)}
		results, err = send(ctx, limit, []store.Claim{broken}, late)
	case t.Heir != nil:
		results, err = t.handOffToHeir(ctx, end, late)
	case s.nextWaiter:
		nextWaiter := store.Claim{Name: t.claim.Place(), Owner: t.claim.Owner}
		results, err = send(ctx, limit, []store.Claim{t.claim, nextWaiter}, late)
	default:
		results, err = send(ctx, limit, []store.Claim{t.claim}, late)
	}
	if err == nil {
		holder = results[0].Lease.Owner
		err = results[0].Err
	}

	outcome := t.releaseOutcome(holder, err)
	s = t.on(outcome)
	if s.succeeded(outcome) {
		return holder, nil
	}
	return holder, err
}

// releaseOutcome returns the event for the result of a release.
func (t *Tracker) releaseOutcome(holder string, err error) event {
	switch lost := errors.Is(err, store.ErrLost); {
	case err == nil:
		return evReleased
	case lost && holder == t.claim.Owner:
		return evFoundExpired
	case lost && holder == store.BrokenOwner(t.claim.Owner):
		return evFoundBroken
	case lost:
		return evFoundNone
	case errors.Is(err, store.ErrUnclear):
		return evReleaseUnclear
	case errors.Is(err, store.ErrUnavailable):
		return evReleaseFailed
	}
	return evReleaseRejected
}

var errBusy = errors.New("not sent, because another release of the same row has not returned")

// awaitTurn waits until the previous release of this ID has returned or timed out, but not beyond end. Otherwise the
// cleanup after a late Acquire could delete the row first, and the guard's own release would report a loss.
func (t *Tracker) awaitTurn(ctx context.Context, end time.Time) error {
	if t.releasing.TryAcquire(1) {
		return nil
	}

	limited, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	err := t.releasing.Acquire(limited, 1)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return call.ContextError(ctx)
	}
	return errBusy
}
