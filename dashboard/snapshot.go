package dashboard

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/client/nextwaiter"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Beyond these limits, the counts are only lower bounds.
const (
	maxLocks  = 10_000       // live locks
	maxListed = 5 * maxLocks // locks including the expired ones, which stay until they are swept
	maxJobs   = 2_000
)

// readLimit is the timeout of a reading. So that a reading does not time out on a slow link, each of its steps has a
// deadline, which counts from the beginning of the reading. If a step reaches its deadline, the counts are lower bounds
// too.
const (
	readLimit    = limits.Read
	locksUntil   = readLimit / 4
	recordsUntil = readLimit / 2
	lookupsUntil = readLimit * 2 / 3
)

// snapshot is the data for one prefix, as it was read from the store. It is shared, so nothing may change it.
type snapshot struct {
	leases      []store.Lease
	moreLeases  bool                   // more leases have the prefix than were read
	nextWaiters map[string]store.Lease // the next-waiter rows, by name
	overview    jobs.Overview
}

func (s snapshot) complete() bool { return !s.moreLeases && !s.overview.More }

// readSnapshot reads the locks and jobs whose names start with prefix.
func readSnapshot(ctx context.Context, st store.Inspector, prefix string) (snap snapshot, err error) {
	began := time.Now()

	live := 0
	for l, err := range st.List(ctx, prefix) {
		if err != nil {
			return snapshot{}, err
		}
		if l.Left > 0 {
			live++
		}

		full := live > maxLocks || len(snap.leases) == maxListed
		late := time.Since(began) > locksUntil && len(snap.leases) >= maxRows
		if full || late {
			snap.moreLeases = true
			break
		}
		snap.leases = append(snap.leases, l)
	}

	snap.nextWaiters, err = nextwaiter.Read(ctx, st, snap.leases)
	if err != nil {
		return snapshot{}, err
	}

	limit := jobs.Limit{Jobs: maxJobs, Listing: began.Add(recordsUntil), Lookups: began.Add(lookupsUntil)}
	snap.overview, err = jobs.ReadOverview(ctx, st, prefix, limit)
	return snap, err
}
