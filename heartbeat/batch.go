package heartbeat

import (
	"cmp"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// candidate is a lease to renew, with what is left of its trust window.
type candidate struct {
	dueLease
	left time.Duration
}

// batch is the input of one call to the store.
type batch struct {
	schedules []*schedule
	timeout   time.Duration
}

// batches splits the leases into as few calls as possible, the most urgent leases first. It reorders candidates.
func batches(candidates []candidate) []batch {
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.left, b.left) })
	calls := make([]batch, 0, (len(candidates)+store.MaxBatch-1)/store.MaxBatch)
	for some := range slices.Chunk(candidates, store.MaxBatch) {
		b := batch{schedules: make([]*schedule, len(some)), timeout: limits.MaxCall}
		for i, c := range some {
			b.schedules[i] = c.schedule
			b.timeout = min(b.timeout, timeout(c.left, c.timeouts))
		}
		calls = append(calls, b)
	}
	return calls
}

// timeout returns how long to wait for an attempt before sending another one in parallel. left is what remains of the
// lease's trust window, and timeouts is how many attempts have already timed out.
//
// The window is divided into three equal parts. With 27 s left, for example, the first attempt gets a third of
// 27 s, the second gets half of the remaining 18 s, and the third gets the last 9 s. If the timeouts shrank instead, a
// slow database would never respond in time, and more attempts would only add to its load.
func timeout(left time.Duration, timeouts int) time.Duration {
	part := left / time.Duration(max(3-timeouts, 1))
	shortest := min(limits.MinCall, left/2)
	return min(max(part, shortest), limits.MaxCall)
}
