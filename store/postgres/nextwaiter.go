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
func (a *attempt) missedNextWaiter(c store.Claim) bool {
	refused := a.state == "held" || a.state == "reserved"
	knowsPosition := a.next || a.again != nil
	return c.Waits && refused && !knowsPosition
}

// refusal returns the error of a refused claim, which says whether the claim is next and when it should poll again.
func (a *attempt) refusal(c store.Claim) *store.HeldError {
	refusal := &store.HeldError{Lease: a.lease, Reserved: a.state == "reserved", Next: a.next}
	nextWithoutPause := a.next && a.again == nil
	switch {
	case !c.Waits, nextWithoutPause:
	case refusal.Done():
		refusal.Again = min(a.lease.Left, limits.LongestPause)
	case a.again != nil:
		refusal.Again = a.again.Sub(a.now)
	default:
		refusal.Again = limits.ShortestPause // see missedNextWaiter
	}
	return refusal
}
