package jobs

import (
	"time"

	"github.com/aaravsoft/leasehold/internal/client/humanize"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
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

// Overdue reports whether a run was refused because the previous run is still working after its minimum hold has ended.
// In that case no instance does the work of the current tick.
func Overdue(held *store.HeldError, hold time.Duration) bool {
	l := held.Lease
	return hold > 0 && mayBeRunning(held) && humanize.Since(l, l.Acquired) >= hold
}

// ShowsHold reports whether a refusal proves that a run has taken the name with a minimum hold of about this length.
// Otherwise the name is reserved for a waiting caller, or it is held by work that will leave it free.
//
// The row of a running job lasts until the end of its hold, while that of a plain lock lasts one TTL. So the two cannot
// be told apart if the hold is not longer than the plain lock's TTL. A tenth of the hold is allowed as a tolerance,
// because instances may compute their holds, for example as the time until the next full hour.
func ShowsHold(held *store.HeldError, hold time.Duration) bool {
	if held.Done() {
		return true
	}

	length := held.Lease.Expires.Sub(held.Lease.Acquired)
	return mayBeRunning(held) && length >= hold-hold/10
}

// Unrenewed reports whether the holder in a refusal has neither finished nor renewed its lock for ttl. The holder has then
// crashed or lost its database, unless its own TTL is longer. The row stays for the rest of the minimum hold.
func Unrenewed(held *store.HeldError, ttl time.Duration) bool {
	return mayBeRunning(held) && clock.SinceRenewal(held.Lease) >= ttl
}

// Crashed explains why a tick is skipped if the run that holds its lock is [Unrenewed].
const Crashed = "its run has not renewed the lock for a whole TTL, so it has probably crashed without finishing this tick"

// mayBeRunning reports whether the owner in a refusal could be a run that is still working. A job's lock never has a handle.
func mayBeRunning(held *store.HeldError) bool {
	return !held.Reserved && !held.Done() && !handle.KindOf(held.Lease.Owner).HasHandle()
}

// RecordDue returns how long to wait before the history is asked whether a refusal comes from a run. Instances start a tick
// at almost the same time, and the one that gets the lock writes its record only afterwards.
func RecordDue(held *store.HeldError) time.Duration {
	const usualDelay = 250 * time.Millisecond
	if !mayBeRunning(held) {
		return 0
	}
	return min(max(usualDelay-humanize.Since(held.Lease, held.Lease.Acquired), 0), usualDelay)
}

// IsPause reports whether a row is a pause that is still in force.
func IsPause(l store.Lease) bool { return l.Left > 0 && (&store.HeldError{Lease: l}).Paused() }

// IsPausing reports whether a free name is reserved for a Pause that has been waiting for the last run to finish.
func IsPausing(held *store.HeldError) bool {
	return held.Reserved && store.IsFinished(held.Lease.Owner)
}
