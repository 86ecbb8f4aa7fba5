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
	"except on SQLite, you can also call Lock here, write through the outer tx, and unlock after the outer DoTx, " +
	"which calls Fence for that lock, or commit separately on purpose with mutex.WithoutCancel(), " +
	"and mutex.WithMaxHold in place of the deadline")

// CheckNotInTx implements [link.Guard].
func (linked) CheckNotInTx(ctx context.Context, pool any) error { return checkNotInTx(ctx, pool) }

func checkNotInTx(ctx context.Context, pool any) error {
	pool = poolID(pool)
	for g := range callPath(ctx) {
		if g.busyPools().has(pool) {
			return errNestedTx
		}
	}
	return nil
}

// poolID returns a value that identifies the pool and can be compared with ==. An application's wrapper of a pool may be a
// struct for which that would panic. Such a pool is identified by its type.
func poolID(pool any) any {
	if v := reflect.ValueOf(pool); !v.Comparable() {
		return v.Type()
	}
	return pool
}

// busyPools lists the pools on which a guard has a DoTx running, by their [poolID].
type busyPools struct {
	mu  sync.Mutex
	ids []any
}

// busyPools returns the guard's list. The guards of a LockAll share one, because they act as one lock.
func (g *Guard) busyPools() *busyPools {
	if g.isPart {
		return &g.composite.pools
	}
	return &g.pools
}

func (p *busyPools) add(id any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids = append(p.ids, id)
}

func (p *busyPools) remove(id any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.ids, id)
	p.ids = slices.Delete(p.ids, i, i+1)
}

func (p *busyPools) has(id any) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.ids, id)
}

func (p *busyPools) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ids) == 0
}
