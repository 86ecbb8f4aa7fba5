package mutextest

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// faulty is a memory store that can simulate outages.
type faulty struct {
	*memory.Store
	outages atomic.Int64 // the number of outages in progress

	mu      sync.Mutex
	clients []client // kit.Client, and any that a test has created on its store
	losses  []loss   // the locks that kit.Client has lost during an outage
}

// loss is a lock that a client has lost.
type loss struct {
	name     string
	unlocked func() bool
}

// client is the part of a mutex.Client that [Kit.Lose] needs.
type client struct {
	lose    func(owner string)
	slotsOf func(semaphore string) []string
}

// ReportLosses implements [link.LossReporter].
func (f *faulty) ReportLosses(lose func(owner string), slotsOf func(semaphore string) []string) link.LossObserver {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clients = append(f.clients, client{lose: lose, slotsOf: slotsOf})
	if len(f.clients) > 1 {
		return nil // the kit checks only its own client, which is the first one
	}
	return f.observeLoss
}

// observeLoss notes a lock that an outage has ended. An unconfirmed lock can also be lost just after that outage.
func (f *faulty) observeLoss(err error, unlocked func() bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lost, _ := errors.AsType[*mutex.LostError](err)
	if f.outages.Load() > 0 || lost.Reason == mutex.Unconfirmed {
		f.losses = append(f.losses, loss{name: lost.Name, unlocked: unlocked})
	}
}

// notUnlocked returns the names of the locks that kit.Client has lost during an outage, and has not unlocked since.
func (f *faulty) notUnlocked() (names []string) {
	f.mu.Lock()
	losses := slices.Clone(f.losses)
	f.mu.Unlock()

	for _, l := range losses {
		if !l.unlocked() {
			names = append(names, l.name)
		}
	}
	return names
}

func (f *faulty) allClients() []client {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.clients)
}

// lose tells the client that holds a lock with this owner ID that it has lost the lock. The other clients ignore it.
func (f *faulty) lose(owner string) {
	for _, c := range f.allClients() {
		c.lose(owner)
	}
}

// slotsOf returns the names of the slots that the clients hold in a semaphore.
func (f *faulty) slotsOf(semaphore string) (slots []string) {
	for _, c := range f.allClients() {
		slots = append(slots, c.slotsOf(semaphore)...)
	}
	return slots
}

// Passes implements [store.Passer], which handles need.
func (f *faulty) Passes(st store.Store) bool { return st == f }

var errOutage = &store.UnavailableError{Err: errors.New("outage simulated by mutextest")}

func (f *faulty) unlessDown[In, Out any](
	ctx context.Context, call func(context.Context, In) (Out, error), in In,
) (out Out, _ error) {
	if f.outages.Load() > 0 {
		return out, errOutage
	}
	return call(ctx, in)
}

func (f *faulty) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return f.unlessDown(ctx, f.Store.Acquire, c)
}

func (f *faulty) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return f.unlessDown(ctx, f.Store.Renew, claims)
}

func (f *faulty) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return f.unlessDown(ctx, f.Store.Release, claims)
}

func (f *faulty) Survey(ctx context.Context, names []string) (store.Survey, error) {
	return f.unlessDown(ctx, f.Store.Survey, names)
}

func (f *faulty) Get(ctx context.Context, name string) (store.Lease, error) {
	return f.unlessDown(ctx, f.Store.Get, name)
}

func (f *faulty) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	if f.outages.Load() > 0 {
		return store.Lease{}, errOutage
	}
	return f.Store.Finish(ctx, c, hold)
}

func (f *faulty) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	if f.outages.Load() > 0 {
		return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, errOutage) }
	}
	return f.Store.List(ctx, prefix)
}
