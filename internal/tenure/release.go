package tenure

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/internal/errwrap"
	"github.com/aaravsoft/leasehold/store"
)

// Unreleased reports whether a Release or CleanUp was begun and none has succeeded since, so that a row may be left.
func (t *Tenure) Unreleased() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreleased
}

// Release ends the tenure and deletes its row. While the store is unavailable, it retries, for at most within; zero
// means one attempt. The error is nil if the row was valid and is deleted. It has the class [store.ErrLost] if the row
// was not valid, and the returned lease is the current one. Otherwise the release is not confirmed, and the row expires
// by itself.
//
// With a hold, the row is deleted only when that much time has passed since the grant. Before that it stays in the form
// that a [store.Finisher] gives it.
func (t *Tenure) Release(within, hold time.Duration) (store.Lease, error) {
	t.mu.Lock()
	t.minHold = hold // later clean-ups use it too
	t.mu.Unlock()
	t.end()
	return t.retry(context.Background(), within, t.calls.Release)
}

// TryRelease is Release with only one call to the store.
func (t *Tenure) TryRelease(ctx context.Context) (store.Lease, error) {
	t.end()
	return t.attempt(ctx, t.limit, t.calls.Release, nil)
}

// CleanUp deletes the row of an id that was given up. It retries like Release, for at most within or until ctx ends. It
// may be called again.
func (t *Tenure) CleanUp(ctx context.Context, within time.Duration) error {
	_, err := t.retry(ctx, within, t.calls.CleanUp)
	if errors.Is(err, store.ErrLost) && !t.Unreleased() {
		return nil
	}
	return err
}

func (t *Tenure) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.valid = t.valid || t.state.phase == phaseHeld
	t.state = t.state.on(evEnd)
}

var releasePauses = backoff.Policy{Min: 25 * time.Millisecond, Max: 400 * time.Millisecond}

var errBusy = errors.New("not sent, because another release of the same row has not returned")

type (
	lateFunc = func([]store.Result, error)
	send     func(ctx context.Context, limit time.Duration, claims []store.Claim, late lateFunc) ([]store.Result, error)
)

// retry sends a Release until one succeeds. The success of an abandoned one counts too, because the store may be slow.
func (t *Tenure) retry(ctx context.Context, within time.Duration, send send) (store.Lease, error) {
	began, unclear := time.Now(), false
	needed, stop := context.WithCancel(ctx)
	defer stop()
	var released atomic.Pointer[store.Lease]
	late := func(results []store.Result, err error) {
		if err == nil && results[0].Err == nil { // otherwise the next Release decides
			released.Store(&results[0].Lease)
			stop()
		}
	}
	limit := t.limit
	if within > 0 {
		limit = min(limit, max(within/3, time.Second)) // after two dead connections, there is time for a new one
	}
	for n := 0; ; n++ {
		row, err := t.clear(ctx, min(cmp.Or(within, limit)-time.Since(began), limit), send, late)
		if !errors.Is(err, store.ErrUnavailable) {
			return row, err // a retry would not help
		}
		unclear = unclear || errors.Is(err, store.ErrUnclear)
		wait, why := backoff.Jitter(releasePauses.Delay(n)), err
		if failed, ok := errors.AsType[*store.UnavailableError](err); ok {
			wait, why = max(wait, failed.RetryAfter), failed.Err
		}
		ctx = needed //nolint:fatcontext // from now on, the late success of an earlier attempt ends the wait
		again := wait < within-time.Since(began) && backoff.Sleep(ctx, wait)
		if row := released.Load(); row != nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.state = t.state.on(evRelease)
			t.placed, t.minHold, t.deleted, t.unreleased, t.broken = false, 0, t.valid, false, false
			return *row, nil
		}
		if again {
			continue
		}
		if unclear && !errors.Is(err, store.ErrUnclear) { // an earlier attempt may have deleted the row
			err = &store.UnavailableError{Op: "release", Unclear: true, Err: errwrap.WithoutClass(why)}
		}
		return row, err
	}
}

// clear is attempt, and then deletes the row of a lease that an operator has broken: the work is over now, so the name
// should be free at once, not only when that row expires.
func (t *Tenure) clear(ctx context.Context, limit time.Duration, send send, late lateFunc) (store.Lease, error) {
	began := time.Now()
	row, err := t.attempt(ctx, limit, send, late)
	if errors.Is(err, store.ErrLost) && t.Unreleased() {
		_, _ = t.attempt(ctx, limit-time.Since(began), send, nil) // if this fails, the id stays unreleased
	}
	return row, err
}

// attempt sends one Release for the row, and for the place that the id may have. It first waits until the Release
// before it was answered or has reached its limit. Otherwise the one after a late Acquire could delete the row first,
// and the guard's own would report a loss.
func (t *Tenure) attempt(ctx context.Context, limit time.Duration, send send, late lateFunc) (store.Lease, error) {
	began := time.Now()
	t.mu.Lock()
	t.unreleased = true
	t.mu.Unlock()
	if err := t.awaitTurn(ctx, limit); err != nil {
		return store.Lease{}, &store.UnavailableError{Op: "release", Err: err}
	}
	defer t.releasing.Release(1)
	limit -= time.Since(began)
	claims := []store.Claim{t.claim}
	t.mu.Lock()
	t.state = t.state.on(evRelease)
	switch hold := t.minHold; {
	case t.broken:
		claims[0].Owner = store.BrokenOwner(t.claim.Owner)
	case hold > 0:
		send = func(ctx context.Context, limit time.Duration, _ []store.Claim, late lateFunc) ([]store.Result, error) {
			return t.calls.Finish(ctx, limit, t.claim, hold, late)
		}
	case t.placed:
		claims = append(claims, store.Claim{Name: t.claim.Place(), Owner: t.claim.Owner})
	}
	t.mu.Unlock()
	results, err := send(ctx, limit, claims, late)
	var row store.Lease
	if err == nil {
		row, err = results[0].Lease, results[0].Err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil && !errors.Is(err, store.ErrLost) {
		// A wrong configuration may be corrected, so a refused Release is repeated too. But if the store has also refused
		// every Acquire, there is nothing to repair, and repeated logins could lock the account.
		t.unreleased = errors.Is(err, store.ErrUnavailable) || t.written || t.state.open > 0
		t.state = t.state.on(evUnreleased)
		t.deleted = t.deleted || t.valid && errors.Is(err, store.ErrUnclear)
		return row, err
	}
	t.placed, t.minHold = false, 0 // if a late Acquire still writes a row, it protects nothing, and must not close the name again
	if err == nil {
		t.unreleased, t.broken, t.deleted = false, false, t.valid
		return row, nil
	}
	brokenOwner := store.BrokenOwner(t.claim.Owner)
	t.broken = row.Owner == brokenOwner && !t.broken // otherwise this Release has deleted that row, after its expiry
	t.unreleased = t.broken
	if t.deleted && row.Owner != t.claim.Owner && row.Owner != brokenOwner {
		// The row was valid when an earlier Release was sent, and is gone now, so that Release has deleted it.
		// Otherwise this one would have deleted it as an expired row, or found it broken.
		return row, nil
	}
	return row, err
}

// awaitTurn acquires t.releasing, within limit.
func (t *Tenure) awaitTurn(ctx context.Context, limit time.Duration) error {
	if t.releasing.TryAcquire(1) {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch {
	case t.releasing.Acquire(limited, 1) == nil:
		return nil
	case ctx.Err() != nil:
		return errwrap.ContextError(ctx)
	}
	return errBusy
}
