package mssql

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
//
// s.grants sends [acquireSQL] for one claim, and [acquireManySQL] for several. [newOperations] connects each operation to
// its statements, and statements.sql has their full text.
func (s *Store) newStarter() call.Starter {
	acquire := &batch.Route[attempt, store.Lease]{
		Settle: func(c store.Claim, a attempt) (store.Lease, bool) {
			if !a.wrote || !a.showsGrant(c) {
				return store.Lease{}, false
			}
			s.watch.Forget(c)
			return s.granted(c, a), true
		},
		Resume: s.resumeAcquire,
	}
	release := &batch.Route[deletion, []store.Result]{
		Settle: func(_ store.Claim, d deletion) ([]store.Result, bool) {
			return []store.Result{{}}, d.deleted && !d.stillNext
		},
		Resume: func(ctx context.Context, c store.Claim, d deletion, err error) ([]store.Result, error) {
			return sqlpool.Results([]store.Result{s.resumeRelease(ctx, c, d, err)}, []int{0})
		},
	}
	return batch.NewStarter(s,
		func(c *call.Acquisition) { sqlpool.Start(s.grants, c, c.Claims[0], acquire) },
		func(c *call.Batch) { sqlpool.Start(s.releases, c, s.beginRelease(c.Claims[0]), release) })
}
