package mysql

import (
	"context"

	"github.com/aaravsoft/leasehold/store"
)

// Queues implements [store.Queuer].
func (s *Store) Queues() bool { return true }

// updateNextWaiter updates the next-waiter row after a refusal. It returns false if the claim should be next, but the
// row has changed since the claim read it. An error does not matter, because the claim soon polls again.
func (s *Store) updateNextWaiter(ctx context.Context, c store.Claim, d store.Decision, seen store.Lease) bool {
	if !d.Refusal.Next {
		_, _ = s.pollTimes.do(ctx, entry{name: c.Place(), ttl: d.Refusal.Again})
		return true
	}

	r, err := s.nextWaiters.do(ctx, entry{
		name:   c.Place(),
		owner:  c.Owner,
		other:  seen.Owner,
		waited: c.Waited,
		ttl:    d.Place.Left,
	})
	if err != nil {
		d.Refusal.Again = 0 // without a next-waiter row, it must not poll slowly
	}
	return err != nil || r.row.Owner == c.Owner
}

// isUnchanged implements [write.due] for setNextWaiterSQL.
func isUnchanged(c entry, r claimResult) bool { return r.row.Owner == c.other }

// deleteNextWaiter deletes an owner's next-waiter row if r still shows it. If that fails, the row soon expires.
func (s *Store) deleteNextWaiter(ctx context.Context, owner string, r claimResult) {
	if r.nextWaiter.Owner == owner {
		_, _ = s.releases.operation.Do(ctx, entry{name: r.nextWaiter.Name, owner: owner})
	}
}
