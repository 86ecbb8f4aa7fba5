package storetest_test

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

func waitingFlaws() []flaw {
	// claims changes each claim before the store gets it; refusals changes each refusal.
	claims := func(change func(*store.Claim)) func(*hooked) {
		return func(h *hooked) {
			h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
				change(&c)
				return h.Store.Acquire(ctx, c)
			}
		}
	}
	refusals := func(change func(store.Claim, *store.HeldError)) func(*hooked) {
		return func(h *hooked) {
			h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
				l, err := h.Store.Acquire(ctx, c)
				if held, ok := errors.AsType[*store.HeldError](err); ok {
					change(c, held)
				}
				return l, err
			}
		}
	}
	return []flaw{
		{"no claim is next", "longest-waiter-is-next rule: a refused claim that waits takes the next-waiter row", claims(func(c *store.Claim) { c.Waits = false })},
		{"shared next-waiter rows are ignored", "read-only-survey rule: claims with the same Line", claims(func(c *store.Claim) { c.Line = "" })},
		{"all claims wait", "this one does not wait", claims(func(c *store.Claim) { c.Waits = true })},
		{"first come, first served", "longest-waiter-is-next rule: a refused claim that waits takes the next-waiter row", claims(func(c *store.Claim) { c.Waited = 0 })},
		{"all claims ask again at the same time", "paced-polling rule: a refusal says whether a waiting claim is next", refusals(func(_ store.Claim, held *store.HeldError) {
			if held.Again > 0 {
				held.Again = 100 * time.Millisecond
			}
		})},
		{"the refusal does not say that the name is free", "the refusal says that the name is reserved, not held", refusals(func(_ store.Claim, held *store.HeldError) {
			held.Reserved = false
		})},
		{"the refusal shows the next-waiter row's own name", "next-waiter-first rule: a free name is refused", refusals(func(c store.Claim, held *store.HeldError) {
			if held.Reserved {
				held.Lease.Name = store.Place(c.Name)
			}
		})},
		{"a claim that does not wait overtakes", "next-waiter-first rule: a free name is refused", func(h *hooked) {
			h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
				l, err := h.Store.Acquire(ctx, c)
				if held, ok := errors.AsType[*store.HeldError](err); ok && held.Reserved && !c.Waits {
					_, _ = h.Store.Release(ctx, []store.Claim{{Name: store.Place(c.Name), Owner: held.Lease.Owner}})
					return h.Store.Acquire(ctx, c)
				}
				return l, err
			}
		}},
		{"the next-waiter row grants the name", "next-waiter-first rule: a next-waiter row is never a reason to grant a name", func(h *hooked) {
			h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
				l, err := h.Store.Acquire(ctx, c)
				if held, ok := errors.AsType[*store.HeldError](err); ok && held.Next && c.Waited > 0 {
					h.free(c.Name)
					_, _ = h.Store.Acquire(ctx, c)
				}
				return l, err
			}
		}},
		{"a next-waiter row lasts forever", "next-waiter-first rule: a next-waiter row does not count when it has expired", keepOut(func(next store.Claim, at time.Time, granted bool) bool {
			return next.Owner != "" && !granted && time.Since(at) >= store.PlaceTTL
		})},
		{"a grant keeps the next-waiter row", "longest-waiter-is-next rule: a grant deletes the claim's own next-waiter row", keepOut(func(_ store.Claim, at time.Time, granted bool) bool {
			return granted && time.Since(at) < store.PlaceTTL
		})},
		{"operators see next-waiter rows", "paced-polling rule: Get and List leave next-waiter rows out", func(h *hooked) {
			h.list = func(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
				return func(yield func(store.Lease, error) bool) {
					for l, err := range h.Store.List(ctx, prefix) {
						if !yield(l, err) {
							return
						}
						l.Name = store.Place(l.Name)
						if !yield(l, err) {
							return
						}
					}
				}
			}
		}},
	}
}

// keepOut refuses a free name to every claim except the last one in line, if bars returns true. bars gets that claim,
// the time at which it took the next-waiter row, and whether it has been granted.
func keepOut(bars func(next store.Claim, at time.Time, granted bool) bool) func(*hooked) {
	return func(h *hooked) {
		var (
			mu      sync.Mutex
			next    store.Claim
			at      time.Time
			granted bool
		)
		h.acquire = func(ctx context.Context, c store.Claim) (store.Lease, error) {
			mu.Lock()
			defer mu.Unlock()
			if c.Owner != next.Owner && h.row(c.Name).Left == 0 && bars(next, at, granted) {
				l := store.Lease{Name: c.Name, Owner: next.Owner, Acquired: at, Renewed: at, Expires: time.Now().Add(time.Second).UTC(), Left: time.Second}
				return store.Lease{}, &store.HeldError{Lease: l, Reserved: true}
			}
			l, err := h.Store.Acquire(ctx, c)
			if held, ok := errors.AsType[*store.HeldError](err); ok && held.Next && c.Owner != next.Owner {
				next, at, granted = c, time.Now().UTC(), false
			}
			granted = granted || err == nil && c.Owner == next.Owner
			return l, err
		}
	}
}
