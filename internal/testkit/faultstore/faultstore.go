// Package faultstore wraps a store and makes it fail as databases and networks do. A fault strikes before a call is
// executed, or after it, so a test can tell a request that was lost from a response that was lost. For example, this
// lets the next Acquire succeed in the database but fail for its caller:
//
//	st := faultstore.Wrap(memory.New())
//	st.Add(faultstore.Fault{Ops: faultstore.Acquire, Times: 1, Lose: &store.UnavailableError{Unclear: true}})
//
// Counters such as [Store.Hits] let a test prove that its faults really happened.
package faultstore

import (
	"context"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Op is a set of operations.
type Op uint8

// The operations.
const (
	Acquire Op = 1 << iota
	Renew
	Release

	All = Acquire | Renew | Release
)

// Fault describes a kind of failure. If several match a call, only the first one applies.
type Fault struct {
	Ops   Op
	Name  string // only calls with a claim of this name; "" means any name
	Times int    // how many calls fail; zero means all of them, until Clear

	// These take effect before the call is executed, in this order.
	Before     func()
	HangBefore bool  // block until Free, then execute the call, even if its context was canceled
	Fail       error // do not execute the call, and return this error
	Panic      bool

	// These take effect after the call was executed, in this order.
	After     func()
	Delay     time.Duration
	HangAfter bool
	Lose      error // discard the result, and return this error instead
}

// Store is a store with faults. Without faults it forwards all calls.
type Store struct {
	inner store.Store

	mu      sync.Mutex
	faults  []*Fault
	gate    chan struct{} // closed by Free; nil while nothing hangs
	calls   map[Op]int
	claims  map[Op]map[string]int
	hits    int
	blocked int
}

var _ store.Unwrapper = (*Store)(nil)

// Wrap returns inner wrapped in a Store without faults.
func Wrap(inner store.Store) *Store {
	return &Store{inner: inner, calls: map[Op]int{}, claims: map[Op]map[string]int{}}
}

// Unwrap returns the store inside.
func (s *Store) Unwrap() store.Store { return s.inner }

// Passes implements [store.Passer] if the store inside does.
func (s *Store) Passes(st store.Store) bool {
	inner, ok := s.inner.(store.Passer)
	return ok && st == s && inner.Passes(s.inner)
}

// Add adds a fault after the existing ones.
func (s *Store) Add(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, &f)
}

// Clear removes all faults. Calls that are already hung stay hung until Free.
func (s *Store) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = nil
}

// Free lets all hung calls continue. A call that has begun but has not reached the point where it hangs will not hang
// either.
func (s *Store) Free() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gate != nil {
		close(s.gate)
		s.gate = nil
	}
}

// Calls returns the number of calls of these operations.
func (s *Store) Calls(ops Op) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for op, calls := range s.calls {
		if op&ops != 0 {
			n += calls
		}
	}
	return n
}

// Claims returns the number of claims of a name, for one operation.
func (s *Store) Claims(op Op, name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claims[op][name]
}

// Hits returns the number of calls that had a fault.
func (s *Store) Hits() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hits
}

// Blocked returns the number of calls that are hanging now.
func (s *Store) Blocked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.blocked
}

// Acquire implements [store.Store].
func (s *Store) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return s.run(ctx, Acquire, []store.Claim{c}, func(ctx context.Context) (store.Lease, error) { return s.inner.Acquire(ctx, c) })
}

// Renew implements [store.Store].
func (s *Store) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.run(ctx, Renew, claims, func(ctx context.Context) ([]store.Result, error) { return s.inner.Renew(ctx, claims) })
}

// Release implements [store.Store].
func (s *Store) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.run(ctx, Release, claims, func(ctx context.Context) ([]store.Result, error) { return s.inner.Release(ctx, claims) })
}

// Finish implements [store.Finisher] if the inner store does. For faults it counts as a Release.
func (s *Store) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	finisher, ok := store.As[store.Finisher](s.inner)
	if !ok {
		return store.Lease{}, &store.MisconfiguredError{Remedy: "the store inside cannot finish"}
	}
	return s.run(ctx, Release, []store.Claim{c}, func(ctx context.Context) (store.Lease, error) { return finisher.Finish(ctx, c, hold) })
}

func (s *Store) run[T any](ctx context.Context, op Op, claims []store.Claim, call func(context.Context) (T, error)) (T, error) {
	f, gate := s.faultFor(op, claims)
	var none T
	if f.Before != nil {
		f.Before()
	}
	if f.HangBefore {
		s.hang(gate)
		ctx = context.WithoutCancel(ctx) // like a statement that was already sent
	}
	if f.Panic {
		panic("faultstore: the store has a bug")
	}
	if f.Fail != nil {
		return none, f.Fail
	}
	result, err := call(ctx)
	if f.After != nil {
		f.After()
	}
	time.Sleep(f.Delay)
	if f.HangAfter {
		s.hang(gate)
	}
	if f.Lose != nil {
		return none, f.Lose
	}
	return result, err
}

// faultFor counts a call, and returns the fault that applies to it, or the zero Fault. The next Free closes gate.
func (s *Store) faultFor(op Op, claims []store.Claim) (_ Fault, gate <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[op]++
	if s.claims[op] == nil {
		s.claims[op] = map[string]int{}
	}
	for _, c := range claims {
		s.claims[op][c.Name]++
	}
	for i, f := range s.faults {
		if !f.matches(op, claims) {
			continue
		}
		s.hits++
		met := *f
		if f.Times > 0 {
			if f.Times--; f.Times == 0 {
				s.faults = append(s.faults[:i:i], s.faults[i+1:]...)
			}
		}
		if s.gate == nil && (met.HangBefore || met.HangAfter) {
			s.gate = make(chan struct{})
		}
		return met, s.gate
	}
	return Fault{}, nil
}

func (f *Fault) matches(op Op, claims []store.Claim) bool {
	if f.Ops&op == 0 {
		return false
	}
	if f.Name == "" {
		return true
	}
	for _, c := range claims {
		if c.Name == f.Name {
			return true
		}
	}
	return false
}

func (s *Store) hang(gate <-chan struct{}) {
	s.mu.Lock()
	s.blocked++
	s.mu.Unlock()
	<-gate
	s.mu.Lock()
	s.blocked--
	s.mu.Unlock()
}
