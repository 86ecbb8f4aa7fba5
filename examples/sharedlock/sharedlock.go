// Package sharedlock shows how to build a read-write lock from Any and Lock. A reader holds one slot, and a writer
// holds all of them.
//
// New code should use [mutex.Client.RWLock]. It uses the same lock names, so it is compatible with copies of this file.
package sharedlock

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/mutex"
)

// Lock is a read-write lock. A reader must not call Read or Write again, because it could wait for a writer that is in
// turn waiting for it.
type Lock struct {
	locks *mutex.Client
	name  string
	slots []string
}

// New returns a lock that admits the given number of readers across all processes. All processes must use the same
// number.
func New(locks *mutex.Client, name string, readers int) *Lock {
	l := &Lock{locks: locks, name: name}
	for i := range readers {
		l.slots = append(l.slots, fmt.Sprintf("%s/reader %d", name, i+1))
	}
	return l
}

// Read calls fn while no writer has the lock.
func (l *Lock) Read(ctx context.Context, fn func(context.Context) error) error {
	guard, err := l.locks.Any(l.name, l.slots...).Lock(ctx)
	if err != nil {
		return err
	}
	return guard.Do(fn)
}

// Write calls fn while nobody else holds the lock.
//
// It waits for all slots concurrently, so it waits only as long as the slowest reader. Two writers could each acquire
// some of the slots and deadlock, so a writer first locks the name itself.
func (l *Lock) Write(ctx context.Context, fn func(context.Context) error) error {
	return l.locks.Do(ctx, l.name, func(ctx context.Context) (err error) {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)

		guards := make(mutex.Guards, len(l.slots))
		defer func() { err = errors.Join(err, guards.Unlock()) }()

		group, waiting := errgroup.WithContext(ctx)
		for i, slot := range l.slots {
			group.Go(func() error {
				guard, err := l.locks.Lock(waiting, slot, mutex.WithParent(ctx))
				if err == nil {
					guards[i] = guard
					// If the slot is lost, a reader may get it.
					context.AfterFunc(guard.Context(), func() { stop(context.Cause(guard.Context())) })
				}
				return err
			})
		}

		if err := group.Wait(); err != nil {
			return err
		}
		return fn(ctx)
	})
}
