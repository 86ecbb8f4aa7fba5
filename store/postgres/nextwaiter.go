package postgres

import (
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// This store needs no further statement to get in line or to leave it, because [pollSQL] writes the next-waiter row.

// Queues implements [store.Queuer].
func (s *Store) Queues() bool { return true }

// missedNextWaiter reports whether a refused claim has learned nothing about its position in line, because another claim was
// writing the next-waiter row.
func (r *claimResult) missedNextWaiter(c store.Claim) bool {
	refused := r.state == "held" || r.state == "reserved"
	knowsPosition := r.next || r.again != nil
	return c.Waits && refused && !knowsPosition
}

// refusal returns the error of a refused claim, which says whether the claim is next and when it should poll again.
func (r *claimResult) refusal(c store.Claim) *store.HeldError {
	refusal := &store.HeldError{Lease: r.lease, Reserved: r.state == "reserved", Next: r.next}
	nextWithoutPause := r.next && r.again == nil
	switch {
	case !c.Waits, nextWithoutPause:
	case refusal.Done():
		refusal.Again = min(r.lease.Left, limits.LongestPause)
	case r.again != nil:
		refusal.Again = r.again.Sub(r.now)
	default:
		refusal.Again = limits.ShortestPause // see missedNextWaiter
	}
	return refusal
}
