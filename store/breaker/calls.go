package breaker

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

// Acquire calls the Acquire method of the wrapped store. While the breaker is open, it fails at once with [ErrOpen].
//
// The exceptions are claims that serve a lock that is already held: those that detach a lock, so that it can outlive
// its process, and those that check what has become of a detached lock.
func (s *Store) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	t, admitted := s.admitClaim(c)
	if !admitted {
		return store.Lease{}, s.refusal()
	}
	return observe(ctx, t, func() (store.Lease, error) { return s.inner.Acquire(ctx, c) })
}

// admitClaim reports whether an Acquire may be sent to the store. It also returns the [trial] through which the breaker
// counts the call's outcome. A nil trial for an admitted call means that the call is sent, but not counted.
func (s *Store) admitClaim(c store.Claim) (t *trial, admitted bool) {
	// A witness is a short-lived row that protects nothing, and only proves that the database can commit. It is always
	// sent, because extending or releasing a detached lock (one that can outlive its process) may need that proof.
	if call.IsWitness(c) {
		// Do not count the outcome: a store wrapper that allows only certain names rejects every witness, even if the
		// database is healthy.
		return nil, true
	}

	// The Acquire that detaches a held lock takes the place of that lock's Release. So it is always sent, like a
	// Release.
	detachesHeldLock := c.Predecessor != "" && handle.KindOf(c.Owner) == handle.Detached
	if detachesHeldLock {
		return s.admitHeld(), true
	}

	t = s.admitAcquire()
	return t, t != nil
}

// Read calls read, a function that queries the store in preparation for an acquisition. An example is the bulk read of
// a [store.Surveyor].
//
// Like an acquisition, the call is refused while the breaker is open, and may serve as the probe while it is half-open.
// While the breaker is closed, a success does not reset the count of failures, because that would hide that
// acquisitions fail.
func (s *Store) Read(ctx context.Context, read func() error) error {
	closed := phaseOf(s.cb.State()) == Closed
	t := s.admit()
	if t == nil {
		return s.refusal()
	}

	t.successCounts = !closed
	_, err := observe(ctx, t, func() (struct{}, error) { return struct{}{}, read() })
	return err
}

// Renew calls the Renew method of the wrapped store. The breaker never refuses it.
func (s *Store) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return observe(ctx, s.admitHeld(), func() ([]store.Result, error) { return s.inner.Renew(ctx, claims) })
}

// Release calls the Release method of the wrapped store. The breaker never refuses it.
func (s *Store) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return observe(ctx, s.admitHeld(), func() ([]store.Result, error) { return s.inner.Release(ctx, claims) })
}

// starter has the nonblocking forms of Acquire and Release. Each call reports its own outcome to its [trial].
type starter struct {
	breaker *Store
	inner   call.Starter
}

func (s *Store) newStarter() call.Starter {
	st := starter{breaker: s, inner: call.StarterOf(s.inner)}
	return call.Starter{StartAcquire: st.startAcquire, StartRelease: st.startRelease}
}

// startAcquire is the nonblocking form of [Store.Acquire]. It passes c on to the wrapped store, or ends c with an error
// if the breaker refuses the call.
func (s starter) startAcquire(c *call.Acquisition) {
	t, admitted := s.breaker.admitClaim(c.Claims[0])
	if !admitted {
		c.Go(func(context.Context) (store.Lease, error) { return store.Lease{}, s.breaker.refusal() })
		return
	}

	if t != nil {
		c.AddObserver(t) // t reports the outcome to the breaker
	}

	s.inner.StartAcquire(c)
}

// startRelease is the nonblocking form of [Store.Release]. The breaker never refuses it.
func (s starter) startRelease(c *call.Batch) {
	t := s.breaker.admitHeld()
	if t != nil {
		c.AddObserver(t)
	}
	s.inner.StartRelease(c)
}

// observe calls f, and reports its outcome to the breaker through t. If t is nil, it only calls f. If ctx is canceled
// before f returns, the cancellation is reported at once as the outcome, so that a hung probe does not block the next
// one.
func observe[T any](ctx context.Context, t *trial, f func() (T, error)) (T, error) {
	if t == nil {
		return f()
	}

	stop := context.AfterFunc(ctx, func() { t.Observe(ctx.Err(), context.Cause(ctx)) })
	defer stop()
	defer t.conclude(errNeutral) // has an effect only if f panics, which says nothing about the database

	result, err := f()
	t.Observe(err, context.Cause(ctx))
	return result, err
}
