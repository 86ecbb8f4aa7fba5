package mysql

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

type async = call.Async

// newStarter returns the nonblocking forms of Acquire and Release (see package call). A call needs a goroutine only if
// its first statement does not succeed outright.
func (s *Store) newStarter() call.Starter {
	acquire := &batch.Route[attempt, store.Lease]{
		Settle: func(c store.Claim, a attempt) (store.Lease, bool) {
			if !a.showsGrant(c) || a.nextWaiter.Owner == c.Owner { // a next-waiter row that is left needs another statement
				return store.Lease{}, false
			}
			s.sweeper.Start(s.sweep)
			s.watch.Forget(c)
			return s.granted(c, a), true
		},
		Resume: s.resumeAcquire,
	}
	release := &batch.Route[attempt, []store.Result]{
		Settle: func(c store.Claim, a attempt) ([]store.Result, bool) {
			result := a.result("release", releaseEntry(c))
			return []store.Result{result}, result.Err == nil && a.nextWaiter.Owner != c.Owner
		},
		Resume: func(ctx context.Context, c store.Claim, a attempt, err error) ([]store.Result, error) {
			return sqlpool.Results([]store.Result{s.resumeRelease(ctx, c, a, err)}, []int{0})
		},
	}
	return batch.NewStarter(s,
		func(c *call.Acquisition) {
			s.hosts.AllowCommits()
			sqlpool.Start(s.inserts.operation, c, entryOf(c.Claims[0]), acquire)
		},
		func(c *call.Batch) { sqlpool.Start(s.releases.operation, c, s.beginRelease(c.Claims[0]), release) })
}
