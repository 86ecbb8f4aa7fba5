package history

import (
	"context"
	"errors"

	"github.com/aaravsoft/leasehold/store"
)

// Store records the statements that one client sends and their results, even those that arrive after the caller has left.
type Store struct {
	inner  store.Store
	rec    *Recorder
	client string
	watch  *watch
}

var (
	_ store.Store     = (*Store)(nil)
	_ store.Unwrapper = (*Store)(nil)
)

// Unwrap returns the store inside.
func (s *Store) Unwrap() store.Store { return s.inner }

// Passes implements [store.Passer] if the store inside does.
func (s *Store) Passes(st store.Store) bool {
	inner, ok := s.inner.(store.Passer)
	return ok && st == s && inner.Passes(s.inner)
}

// Acquire implements [store.Store].
func (s *Store) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if c.Predecessor != "" {
		s.watch.look(c.Predecessor)
	}
	returned := s.sent(ctx, Acquire, c)
	defer noteAPanic(func() { returned(store.Lease{}, errPanic) })
	lease, err := s.inner.Acquire(ctx, c)
	row := lease
	if held, ok := errors.AsType[*store.HeldError](err); ok {
		row = held.Lease
	}
	returned(row, err)
	return lease, err
}

// Renew implements [store.Store].
func (s *Store) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.batch(ctx, Renew, claims, func() ([]store.Result, error) { return s.inner.Renew(ctx, claims) })
}

// Release implements [store.Store].
func (s *Store) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	for _, c := range claims {
		s.watch.look(c.Owner)
	}
	return s.batch(ctx, Release, claims, func() ([]store.Result, error) { return s.inner.Release(ctx, claims) })
}

func (s *Store) batch(
	ctx context.Context, op string, claims []store.Claim, call func() ([]store.Result, error),
) ([]store.Result, error) {
	returned := make([]func(store.Lease, error), len(claims))
	for i, c := range claims {
		returned[i] = s.sent(ctx, op, c)
	}
	defer noteAPanic(func() {
		for _, a := range returned {
			a(store.Lease{}, errPanic)
		}
	})
	results, err := call()
	for i := range claims {
		switch {
		case err != nil:
			returned[i](store.Lease{}, err)
		case i < len(results):
			returned[i](results[i].Lease, results[i].Err)
		}
	}
	return results, err
}

var errPanic = &store.UnavailableError{Op: "chaos", Unclear: true}

// noteAPanic calls note if the caller panics, and lets the panic go on. It is deferred.
func noteAPanic(note func()) {
	if p := recover(); p != nil {
		note()
		panic(p)
	}
}

// sent records a statement, and returns a function that records its result. Statements about next-waiter rows are left
// out, because such a row is not a lock.
func (s *Store) sent(ctx context.Context, op string, c store.Claim) func(store.Lease, error) {
	if store.IsPlace(c.Name) {
		return func(store.Lease, error) {}
	}
	e := Event{
		Kind: Sent, Client: s.client, ID: s.rec.NextID(), Op: op, Name: c.Name, Owner: c.Owner, From: c.Predecessor, TTL: c.TTL,
	}
	s.rec.addSent(ctx, e)
	return func(l store.Lease, err error) {
		e.Kind, e.Class, e.Detail = Responded, Class(err), ""
		if ctx.Err() != nil && e.Class == "unclear" {
			e.Detail = Abandoned
		}
		if held, ok := errors.AsType[*store.HeldError](err); ok && held.Reserved {
			e.Class = Reserved
		} else if l.Owner != "" {
			e.Row = &Row{Owner: l.Owner, Expires: l.Expires, Left: l.Left, Version: l.Token}
		}
		s.rec.Add(e)
	}
}
