package lease

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// TryAcquire makes one attempt to acquire the lease. It returns nil if the lease is now held, and a [*store.HeldError]
// if another owner holds it. If the store has replicas, TryAcquire waits until all of them show the grant. If they do
// not, it releases the grant and fails.
//
// If this Lease already holds the lease, TryAcquire does the same as [Lease.TryRenew]. In particular, it returns
// ErrLost once if the lease was lost, because your work under the old lease must stop before a new hold can begin.
func (l *Lease) TryAcquire(ctx context.Context) error {
	return progress.LeaseOnly(l.tryAcquire(ctx))
}

func (l *Lease) tryAcquire(ctx context.Context) error {
	if err := l.begin(ctx, "acquire"); err != nil {
		return err
	}
	defer l.end()

	l.mu.Lock()
	t := l.tracker
	held := l.held
	l.mu.Unlock()

	if held {
		return l.renew(ctx, t)
	}
	if l.exact && l.guarded() { // The store would grant the guard's row again, because the owner ID is the same.
		return &store.HeldError{Lease: store.Lease{
			Name:     l.claim.Name,
			Owner:    l.claim.Owner,
			Metadata: l.claim.Metadata,
			Left:     l.guard.Remaining(),
		}}
	}

	if !t.Wanted() {
		if t.Owes() && !l.exact { // The old row would block a new owner ID, whereas an exact owner can take it over.
			_, err := t.TryRelease(ctx)
			if err != nil && !errors.Is(err, store.ErrLost) {
				return err
			}
		}

		t = l.newTracker()
		l.mu.Lock()
		l.tracker = t
		l.loss = nil
		l.mu.Unlock()
	}
	return l.acquire(ctx, t)
}

// acquire sends one Acquire, and starts the trust window if it is granted and confirmed in time.
func (l *Lease) acquire(ctx context.Context, t *ownership.Tracker) error {
	a := t.Acquire(ctx, false, 0)
	if errors.Is(a.Err, store.ErrHeld) {
		t.GiveUp() // If an earlier request with this owner ID is granted late, its row is now deleted.
	}
	if a.Kind != ownership.Granted {
		return a.Err
	}

	if err := l.confirm(ctx, t, a.Sent, a.Lease.Expires, 0); err != nil {
		return releaseUnconfirmed(ctx, t, err)
	}
	trust := clock.Trust{Confirmed: a.Sent, Span: l.trustWindow()}
	if left := trust.Left(l.clock.Now()); left <= 0 {
		return &store.UnavailableError{Op: "acquire", Unclear: true, Err: fmt.Errorf(
			"the grant arrived %v after its trust window had ended", -left)} // The next TryAcquire extends the row.
	}

	t.Hold()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
	l.trust = trust
	l.grant = a.Lease
	l.expires = a.Lease.Expires
	return nil
}

// TryRenew extends the lease to one TTL from now. It returns nil if the lease has been held without a gap since it was
// acquired. If the store has replicas, TryRenew waits until all of them show the renewal.
//
// [store.ErrLost] is final: stop your work immediately, and then call [Lease.TryRelease]. Any other error says nothing
// about the lease, so you can retry while [Lease.Remaining] is positive.
func (l *Lease) TryRenew(ctx context.Context) error {
	return progress.LeaseOnly(l.tryRenew(ctx))
}

func (l *Lease) tryRenew(ctx context.Context) error {
	if err := l.begin(ctx, "renew"); err != nil {
		return err
	}
	defer l.end()

	l.mu.Lock()
	t := l.tracker
	held := l.held
	l.mu.Unlock()

	if !held {
		return l.lossOr(l.notHeld())
	}
	return l.renew(ctx, t)
}

func (l *Lease) renew(ctx context.Context, t *ownership.Tracker) error {
	sent := l.clock.Now() // The trust window starts before the request is sent.
	left := l.Remaining()
	if left == 0 {
		return l.lossOr(nil)
	}

	results, err := l.calls.Renew(ctx, l.timeout(), []store.Claim{t.Claim()}, func(results []store.Result, err error) {
		// A response that arrives after the timeout still counts, except for a success that needs a confirmation.
		if row, err := soleResult(results, err); err != nil || l.replicas == nil {
			_ = l.renewed(t, sent, row, err)
		}
	})
	row, err := soleResult(results, err)
	if err == nil {
		err = l.confirm(ctx, t, sent, row.Expires, left)
	}

	err = l.renewed(t, sent, row, err)
	return l.lossOr(err)
}

// soleResult returns the outcome of a batch with one claim.
func soleResult(results []store.Result, err error) (store.Lease, error) {
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}

// renewed applies the outcome of a renewal, and returns its error.
func (l *Lease) renewed(t *ownership.Tracker, sent clock.Instant, row store.Lease, err error) error {
	now := l.clock.Now()
	l.noticeExpiry(now) // A success must not revive a lease whose trust window has already ended.
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.held || l.tracker != t:
	case errors.Is(err, store.ErrLost):
		t.Gone()
		if l.loss == nil {
			l.loss = err
		}
	case err == nil && l.loss == nil:
		l.trust.Extend(now, sent)
		if row.Expires.After(l.expires) {
			l.expires = row.Expires
		}
	}
	return err
}

// TryRelease deletes the lease's row, including a row that a TryAcquire with an unknown outcome may have written. It
// never deletes another owner's row.
//
// It returns nil if it has deleted a live row, and [store.ErrLost] if the lease had already ended or was never held.
// After any other error, you can call TryRelease again, or let the row expire.
//
// TryRelease also works if ctx is already canceled, which is common in a deferred call. Only the usual timeout applies
// then.
func (l *Lease) TryRelease(ctx context.Context) error {
	return progress.LeaseOnly(l.tryRelease(ctx))
}

func (l *Lease) tryRelease(ctx context.Context) error {
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	if err := l.begin(ctx, "release"); err != nil {
		return err
	}
	defer l.end()

	l.noticeExpiry(l.clock.Now())
	l.mu.Lock()
	t := l.tracker
	l.held = false // Remaining must return zero before the row can be deleted.
	l.mu.Unlock()

	if !t.Owes() {
		return l.lossOr(l.notHeld())
	}
	_, err := t.TryRelease(ctx)
	if err != nil && !errors.Is(err, store.ErrLost) {
		return err
	}
	return l.lossOr(err)
}

// begin waits until no other Try method is running.
func (l *Lease) begin(ctx context.Context, op string) error {
	acquired := l.turn.TryAcquire(1) // Unlike Acquire, this succeeds even if ctx is canceled.
	if acquired {
		return nil
	}

	err := l.turn.Acquire(ctx, 1)
	if err == nil {
		return nil
	}
	return &store.UnavailableError{Op: op, Err: fmt.Errorf("while another call was running: %w", ctx.Err())}
}

func (l *Lease) end() { l.turn.Release(1) }

// noticeExpiry records the loss of the lease if its trust window has ended.
func (l *Lease) noticeExpiry(now clock.Instant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.held || l.loss != nil {
		return
	}
	if left := l.trust.Left(now); left <= 0 {
		l.tracker.Lose()
		l.loss = fmt.Errorf("%w: %q: it was not renewed for %v, and its trust window ended %v ago",
			store.ErrLost, l.claim.Name, l.trustWindow()-left, -left)
	}
}

// lossOr returns the loss if the lease is lost, and err otherwise. Once the caller has seen the loss, the next
// TryAcquire may begin a new hold.
func (l *Lease) lossOr(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loss == nil {
		return err
	}
	l.held = false
	return l.loss
}

func (l *Lease) notHeld() error {
	return fmt.Errorf("%w: %q is not held by this lease", store.ErrLost, l.claim.Name)
}
