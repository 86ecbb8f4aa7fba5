package guard

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

// fenceInOrder fences the grants in tx, which id identifies. It sorts the slice, because SQL Server's fence is exclusive,
// so transactions that fenced two locks in different orders could deadlock. outer is the subset of the grants that belong
// only to outer locks.
func fenceInOrder(ctx context.Context, tx any, id txID, grants, outer []*Control) error {
	slices.SortStableFunc(grants, compareLocks)

	// Queue for all locks first. A row that was fenced already could not be renewed during the wait for the next lock.
	var queues []*fenceQueue
	for i, c := range grants {
		beginsLock := i == 0 || compareLocks(grants[i-1], c) != 0
		if beginsLock && c.fenceQueue() != nil {
			leave := queueToFence(ctx, grants[i:], id)
			defer leave()
			queues = append(queues, c.fenceQueue())
		}
	}

	for _, c := range grants {
		err := c.grant.Fence(ctx, tx)
		if errors.Is(err, store.ErrLost) && slices.Contains(outer, c) && c.isOutlivedBy(ctx) {
			continue // the outer lock has just been unlocked, and the work does not depend on it
		}
		if err != nil {
			return err
		}

		c.fenceQueue().advance(id)
		for _, q := range queues {
			q.advance(id) // other fences wait there until this one has finished
		}
	}
	return nil
}

// compareLocks orders two grants by the locks to which they belong. Here, a lock is a single grant, or the parts of a
// [composite] that have their own grant.
//
// The lock with the most rows comes first. A fenced row may block its renewal, so a lock with a short TTL must not stay
// fenced during the long fence of another lock. Locks of one size follow the order of their names. [Guard.Fence] asks
// applications to use the same order.
func compareLocks(a, b *Control) int {
	aName, aRows := a.lock()
	bName, bRows := b.lock()
	return cmp.Or(cmp.Compare(bRows, aRows), strings.Compare(aName, bName))
}

// lock returns the first name and the number of rows of the lock to which the grant belongs.
func (c *Control) lock() (name string, rows int) {
	all := c.composite.Load()
	if all == nil {
		return c.grant.Name, 1
	}
	own, _ := all.parts()
	return own[0].grant.Name, len(own)
}
