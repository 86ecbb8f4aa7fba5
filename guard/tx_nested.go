package guard

import (
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/aaravsoft/leasehold/internal/client/link"
)

// This file refuses a DoTx inside another one on the same pool. Unlike the rule for inner locks, it also applies to a call
// with the guard's own context, because a guard's DoTx takes no context that could show where it is called from.

var errNestedTx = link.Nested("DoTx: it would commit by itself, so the rollback of the outer DoTx would not undo it; " +
	"take all names with LockAll before the outer DoTx, and pass its tx to the inner function; " +
	"except on SQLite, there are two more ways: call Lock with the context that the outer function has received, " +
	"write through its tx, and unlock after the outer DoTx, which calls Fence for that lock; " +
	"or commit separately on purpose with mutex.WithoutCancel(), and mutex.WithMaxHold in place of the deadline; " +
	"if the calls are workers that run side by side under one guard, every worker must join: " +
	"replace each guard.DoTx with the client's DoTx, and pass the guard's context, its name and mutex.WithJoin()")

// CheckNotInTx implements [link.Guard].
func (linked) CheckNotInTx(ctx context.Context, pool any) error { return checkNotInTx(ctx, pool) }

func checkNotInTx(ctx context.Context, pool any) error {
	for g := range callPath(ctx) {
		if g.busyPools().has(pool) {
			return errNestedTx
		}
	}
	return nil
}

// busyPools lists the pools on which a guard has a DoTx running.
type busyPools struct {
	mu    sync.Mutex
	pools []any
}

// busyPools returns the guard's list. The guards of a LockAll share one, because they act as one lock.
func (g *Guard) busyPools() *busyPools {
	if g.isPart {
		return &g.composite.pools
	}
	return &g.pools
}

func (p *busyPools) add(pool any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pools = append(p.pools, pool)
}

func (p *busyPools) remove(pool any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := p.index(pool); i >= 0 {
		p.pools = slices.Delete(p.pools, i, i+1)
	}
}

func (p *busyPools) has(pool any) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.index(pool) >= 0
}

func (p *busyPools) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pools) == 0
}

// index returns the position of the pool, or -1. It is called with mu held.
func (p *busyPools) index(pool any) int {
	return slices.IndexFunc(p.pools, func(busy any) bool {
		return samePool(reflect.ValueOf(busy), reflect.ValueOf(pool))
	})
}

// samePool is like ==, which would panic for an application's wrapper of a pool that has a slice, a map or a function. It
// compares only the other fields of such a wrapper, which normally include the pool itself.
func samePool(a, b reflect.Value) bool {
	switch {
	case !a.IsValid() || !b.IsValid(): // a nil pool, which the transaction rejects later
		return a.IsValid() == b.IsValid()
	case a.Comparable() || b.Comparable():
		return a.Equal(b)
	case a.Type() != b.Type():
		return false
	case a.Kind() == reflect.Interface:
		return samePool(a.Elem(), b.Elem())
	case a.Kind() == reflect.Struct:
		for i := range a.NumField() {
			if !samePool(a.Field(i), b.Field(i)) {
				return false
			}
		}
	}
	return true
}
