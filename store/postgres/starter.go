package postgres

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

type async = call.Async

// newStarter returns the nonblocking forms of Acquire and Release (see package call). A call needs a goroutine only if
// its first statement does not succeed outright.
func (s *Store) newStarter() call.Starter {
	acquire := &batch.Route[attempt, store.Lease]{
		Settle: func(_ store.Claim, a attempt) (store.Lease, bool) { return a.lease, a.state == "granted" },
		Resume: s.resumeAcquire,
	}
	release := &batch.Route[outcome, []store.Result]{
		Settle: func(_ store.Claim, o outcome) ([]store.Result, bool) {
			return []store.Result{{Lease: o.lease}}, o.state == "done" && !o.stillNext
		},
		Resume: func(ctx context.Context, c store.Claim, o outcome, err error) ([]store.Result, error) {
			return s.queues.releases.resume(ctx, []store.Claim{c}, make([]store.Result, 1), []int{0}, []outcome{o}, err)
		},
	}
	return batch.NewStarter(s, func(c *call.Acquisition) {
		s.queues.first(c.Claims[0]).Start(c, c.Claims[0], func(a attempt, err error) { acquire.Complete(c, a, err) })
	}, func(c *call.Batch) {
		s.queues.releases.first.Start(c, c.Claims[0], func(o outcome, err error) { release.Complete(c, o, err) })
	})
}
