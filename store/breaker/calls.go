package breaker

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

// Acquire calls the Acquire method of the wrapped store. While the breaker is open, it fails at once with [ErrOpen],
// unless the claim gives a held lock to a handle, or checks what has become of such a lock.
func (s *Store) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	t, admitted := s.admitClaim(c)
	if !admitted {
		return store.Lease{}, s.refusal()
	}
	return observe(ctx, t, func() (store.Lease, error) { return s.inner.Acquire(ctx, c) })
}

// admitClaim decides whether an Acquire is sent. A handoff to a handle takes the place of a held lock's Release, so it is
// always sent (the held-locks-first rule), although perhaps without a trial.
func (s *Store) admitClaim(c store.Claim) (t *trial, admitted bool) {
	// Extending or releasing a detached lock may need a witness. Its failure does not count, because a wrapper that allows
	// only its own names rejects every witness.
	if call.IsWitness(c) {
		return nil, true
	}

	handsOffToHandle := c.Predecessor != "" && handle.KindOf(c.Owner) == handle.Detached
	if handsOffToHandle {
		return s.admitHeld(), true
	}

	t = s.admitAcquire()
	return t, t != nil
}

// Read calls read, which prepares an acquisition, such as the Survey method of a [store.Surveyor]. Like an acquisition,
// it is refused while the breaker is open, and it may serve as the probe. But while the breaker is closed, its success
// does not count, because that would hide that acquisitions fail.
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

func (s starter) startAcquire(c *call.Acquisition) {
	t, admitted := s.breaker.admitClaim(c.Claims[0])
	if !admitted {
		c.Go(func(context.Context) (store.Lease, error) { return store.Lease{}, s.breaker.refusal() })
		return
	}

	if t != nil {
		c.AddObserver(t)
	}

	s.inner.StartAcquire(c)
}

func (s starter) startRelease(c *call.Batch) {
	t := s.breaker.admitHeld()
	if t != nil {
		c.AddObserver(t)
	}
	s.inner.StartRelease(c)
}

// observe calls f, and reports its outcome to the trial, which may be nil. If ctx is canceled first, that decides the
// outcome, so that a hung probe does not block the next one.
func observe[T any](ctx context.Context, t *trial, f func() (T, error)) (T, error) {
	if t == nil {
		return f()
	}

	stop := context.AfterFunc(ctx, func() { t.Observe(ctx.Err(), context.Cause(ctx)) })
	defer stop()
	defer t.conclude(errNeutral) // only if f panics, which says nothing about the database

	result, err := f()
	t.Observe(err, context.Cause(ctx))
	return result, err
}
