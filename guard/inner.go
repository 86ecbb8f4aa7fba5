package guard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/link"
)

// This file tracks inner locks, which the package comment defines. An inner lock protects the writes of a transaction only
// if its name stays locked until the commit. Otherwise the next holder reads the old rows, and overwrites the changes.

// innerLocks are the inner locks of one DoTx. They are a value in the context of its function. The guard's own context does
// not have that value, because goroutines that have nothing to do with the transaction may use that context too.
//
// Once the function has returned, only the goroutine of the DoTx changes the fields.
type innerLocks struct {
	guard *Guard // whose DoTx runs the function

	mu       sync.Mutex
	returned bool        // the function has returned
	held     []innerLock // the locks that were not known to be released at the last sweep
	sweepAt  int         // the length of held at which Add sweeps

	// These fields summarize the locks that a sweep has removed.
	loss      *LostError // the first loss
	firstFree string     // the name that becomes free first, or ""
	freeAt    time.Time  // when it does; zero if it was free at once
}

// innerLock has the grants of one inner lock. The first one is that of its name, and any others are the slots of a writer.
type innerLock []*Control

type innerKey struct{}

// runFunction calls the function of a DoTx, and returns its inner locks.
func (g *Guard) runFunction(tx link.Tx) (*innerLocks, error) {
	for _, c := range grantsOf(g.lockRef) {
		c.hasOwnTx.Store(true)
	}

	inner := &innerLocks{guard: g}
	defer func() {
		inner.mu.Lock()
		defer inner.mu.Unlock()
		inner.returned = true
	}()
	return inner, tx.Run(context.WithValue(g.Context(), innerKey{}, inner))
}

// InnerLocks implements [link.Guard].
func (linked) InnerLocks(ctx context.Context, client *link.Client) link.InnerLocks {
	if ctx.Value(innerKey{}) == nil {
		return nil // most calls are outside any DoTx, and need not search the contexts
	}

	for g, ctx := range callPath(ctx) {
		inner, _ := ctx.Value(innerKey{}).(*innerLocks)
		inFunction := inner != nil && inner.guard == g && inner.isRunning()
		sameClient := g.control.shared.Client == client // the lock of another client may be in another database
		if inFunction && sameClient {
			return inner
		}
	}
	return nil
}

func (in *innerLocks) isRunning() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return !in.returned
}

// Add implements [link.InnerLocks].
func (in *innerLocks) Add(name link.Guard, slots ...link.Guard) {
	lock := innerLock{name.(linked).g.control}
	for _, slot := range slots {
		lock = append(lock, slot.(linked).g.control)
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	if in.returned {
		return
	}

	// A function may lock in a loop for hours, so the list must not keep all locks that it has ever had.
	if len(in.held) >= in.sweepAt {
		in.sweep()
		in.sweepAt = 2 * len(in.held)
	}
	in.held = append(in.held, lock)
}

// sweep removes the locks whose rows need no fence, and records what the commit still has to know about them.
func (in *innerLocks) sweep() {
	in.held = slices.DeleteFunc(in.held, func(lock innerLock) bool {
		c := lock[0]
		s := c.State()
		lockedUntil := c.shared.LockedUntil.Load()
		switch {
		case !s.Unlocked:
			return false
		case c.hasOwnTx.Load(): // the lock was acquired for that other transaction
		case s.Loss != nil:
			in.loss = cmp.Or(in.loss, s.Loss)
		case lockedUntil != nil && len(lock) == 1: // the slots of a writer do not stay locked with its name
			in.noteFree(c.grant.Name, *lockedUntil)
		case s.Released && s.ReleaseErr == nil:
			in.noteFree(c.grant.Name, time.Time{})
		default:
			// The release is in flight or has failed, so the row decides. A Fence in the function has kept it, for example.
			return false
		}
		return true
	})
}

// noteFree records when a name becomes free, unless another one becomes free earlier.
func (in *innerLocks) noteFree(name string, at time.Time) {
	if in.firstFree == "" || at.Before(in.freeAt) {
		in.firstFree = name
		in.freeAt = at
	}
}

// grantsToFence returns the grants of the inner locks that the function has kept, or the error of [innerLocks.check].
func (in *innerLocks) grantsToFence() ([]*Control, error) {
	in.sweep()
	return slices.Concat(in.held...), in.check()
}

// check returns an error if a lock that a sweep has removed was lost, or if its name is free by now.
func (in *innerLocks) check() error {
	switch {
	case in.firstFree != "" && !time.Now().Before(in.freeAt):
		return in.unlockedEarly(in.firstFree)
	case in.loss != nil:
		return in.refuse(in.loss)
	}
	return nil
}

// explainLoss returns the error of a DoTx whose fence has reported a missing row. If the function has unlocked an inner
// lock, the release has overtaken the fence, and the caller gets the same error as if it had finished earlier.
func (in *innerLocks) explainLoss(err error) error {
	for _, lock := range in.held {
		if s := lock[0].State(); s.Unlocked && s.Loss == nil {
			return in.unlockedEarly(lock[0].grant.Name)
		}
	}
	return err
}

func (in *innerLocks) unlockedEarly(name string) error {
	const text = "lock: %q was acquired inside the transaction and was free again before its commit, " +
		"so the next holder could have missed the changes, and they were rolled back; " +
		"take that lock before DoTx, for example with LockAll, and pass mutex.WithJoin() inside " +
		"(a job, RWLock, Any, Adopt and Borrow cannot join, so move such a call around DoTx); " +
		"or, if the transaction does not depend on that lock, pass mutex.WithParent(ctx), " +
		"which keeps the deadline, unlike mutex.WithoutCancel()"
	return in.refuse(link.Nested(fmt.Sprintf(text, name)))
}

func (in *innerLocks) refuse(why error) error {
	return fmt.Errorf("guard: do %q: %w", in.guard.Name(), why)
}
