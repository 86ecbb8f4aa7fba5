package main

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/aaravsoft/leasehold/store"
)

var errOutage = errors.New("simulated outage")

// unreliableStore simulates a network failure between one process and its database. Unlike a wrapper in a service, it
// has no Unwrap method, because the client could then bypass the outage.
type unreliableStore struct {
	inner store.Store
	down  atomic.Bool
}

// disconnect makes all later calls fail.
func (s *unreliableStore) disconnect() {
	s.down.Store(true)
}

func (s *unreliableStore) Acquire(ctx context.Context, claim store.Claim) (store.Lease, error) {
	if s.down.Load() {
		return store.Lease{}, &store.UnavailableError{Op: "acquire", Err: errOutage}
	}
	return s.inner.Acquire(ctx, claim)
}

func (s *unreliableStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if s.down.Load() {
		return nil, &store.UnavailableError{Op: "renew", Err: errOutage}
	}
	return s.inner.Renew(ctx, claims)
}

func (s *unreliableStore) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if s.down.Load() {
		return nil, &store.UnavailableError{Op: "release", Err: errOutage}
	}
	return s.inner.Release(ctx, claims)
}
