package jobs

import (
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Store is the part of a store that records and pauses need.
type Store interface {
	store.Store
	store.Inspector
}

// longestOutage limits how long a run waits for an unavailable store, both to acquire its lock and to write its record.
// Without a limit, the runs of a job whose minimum hold is several days would pile up.
const longestOutage = limits.MaxOutage

// StoreWait returns how long a run with the given minimum hold waits for a store that is unavailable. Another instance
// may have acquired the lock immediately, so the wait must end well before that instance's hold does, or the tick would
// run twice. Half of the hold is left for clock skew between the instances.
func StoreWait(hold time.Duration) time.Duration { return min(hold/2, longestOutage) }

// FirstWait is like [StoreWait], but for the first attempt. That attempt may have to connect first, so it gets at least
// a second.
func FirstWait(hold time.Duration) time.Duration { return max(StoreWait(hold), time.Second) }

// IsPause reports whether a row is a pause that is still in force.
func IsPause(l store.Lease) bool { return l.Left > 0 && (&store.HeldError{Lease: l}).Paused() }

// IsPausing reports whether a free name is reserved for a Pause that has been waiting for the last run to finish.
func IsPausing(held *store.HeldError) bool {
	return held.Reserved && store.IsFinished(held.Lease.Owner)
}
