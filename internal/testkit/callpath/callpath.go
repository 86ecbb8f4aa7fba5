// Package callpath lets tests choose how a call reaches a store.
//
// A client uses the starters of the stores of this module, and calls the blocking methods of any other store, including
// every wrapper (see package call). Tests that wrap a store to inject faults or to record its calls would therefore never
// run the first path. The two wrappers in this package bring it back: [Batched] above such a wrapper, and [ViaStarter] below it.
package callpath

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// wrapper forwards all calls, and lets [store.As] find the optional interfaces of the store inside.
type wrapper struct{ store.Store }

func (w wrapper) Unwrap() store.Store { return w.Store }

func (w wrapper) innerHandsOff() bool {
	inner, ok := w.Store.(store.Passer)
	return ok && inner.Passes(w.Store)
}

type batched struct {
	wrapper
	call.StarterField
}

// Batched returns a store whose starter sends calls to inner in batches, as the SQL stores do. A batch returns
// when all of its calls have returned. So a fault in inner affects the whole batch, like a fault of a real connection.
func Batched(inner store.Store) store.Store {
	s := &batched{wrapper: wrapper{inner}}
	s.StarterField = call.NewStarterField(s, s.newStarter)
	return s
}

func (s *batched) Passes(st store.Store) bool { return st == s && s.innerHandsOff() }

func (s *batched) newStarter() call.Starter {
	grants, releases := newQueue("acquire"), newQueue("release")
	return batch.NewStarter(s, func(c *call.Acquisition) {
		acquire := func() (store.Result, error) {
			lease, err := s.Acquire(c.Context(), c.Claims[0])
			return store.Result{Lease: lease, Err: err}, nil
		}
		grants.Start(c, acquire, func(r response, err error) { batch.EndAcquire(c, r.result, err) })
	}, func(c *call.Batch) {
		release := func() (store.Result, error) {
			results, err := s.Release(c.Context(), c.Claims)
			if err != nil {
				return store.Result{}, err
			}
			return results[0], nil
		}
		releases.Start(c, release, func(r response, err error) {
			if err == nil {
				err = r.err
			}
			batch.EndRelease(c, r.result, err)
		})
	})
}

// request is one call of the store inside.
type request func() (store.Result, error)

type response struct {
	result   store.Result
	err      error
	panicked any
}

func newQueue(op string) *batch.Queue[request, response] {
	return &batch.Queue[request, response]{Op: op, Slots: batch.Slots, Overdue: batch.Briefly, Send: sendAll}
}

// sendAll makes the calls of one batch concurrently. If one of them panics, the whole batch does.
func sendAll(_ context.Context, take func() []request) ([]response, error) {
	requests := take()
	responses := make([]response, len(requests))
	var calls sync.WaitGroup
	for i, send := range requests {
		calls.Go(func() {
			defer func() { responses[i].panicked = recover() }()
			responses[i].result, responses[i].err = send()
		})
	}
	calls.Wait()
	for _, r := range responses {
		if r.panicked != nil {
			panic(r.panicked)
		}
	}
	return responses, nil
}

type viaStarter struct{ wrapper }

// ViaStarter returns a store whose Acquire and Release methods reach inner through its starter. They wait for the result of inner
// however late it is, as the methods of inner would.
func ViaStarter(inner store.Store) store.Store { return &viaStarter{wrapper{inner}} }

func (s *viaStarter) Passes(st store.Store) bool { return st == s && s.innerHandsOff() }

// noTimeout is longer than any test.
const noTimeout = 365 * 24 * time.Hour

func (s *viaStarter) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return inTimeOrLate(func(late func(store.Lease, error)) (store.Lease, error) {
		return call.New(s.Store).Acquire(ctx, noTimeout, c, late)
	})
}

func (s *viaStarter) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return inTimeOrLate(func(late func([]store.Result, error)) ([]store.Result, error) {
		return call.New(s.Store).Release(ctx, noTimeout, claims, late)
	})
}

func inTimeOrLate[T any](f func(late func(T, error)) (T, error)) (T, error) {
	var lateValue T
	var lateErr error
	arrived := make(chan struct{})
	value, err := f(func(value T, err error) {
		lateValue, lateErr = value, err
		close(arrived)
	})
	if !errors.Is(err, call.ErrHung) {
		return value, err
	}
	<-arrived
	return lateValue, lateErr
}
