package mysql

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// ampleTTL is the shortest TTL whose renewal can afford to wait for another lease's row. As in the other stores, a wait
// may take a twentieth of the TTL, and the server's shortest lock timeout is one second.
const ampleTTL = 20 * time.Second

// Renew implements [store.Store]. It takes one round trip, and more if another session has locked a row.
// If the server refuses the batch, the claims are renewed one by one.
func (s *Store) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	s.hosts.AllowCommits()
	return batch.Renewal{Send: s.renew, Refused: refusedRenewal}.Do(ctx, claims)
}

// refusedRenewal implements [batch.Renewal.Refused].
func refusedRenewal(err error) bool {
	meaning := meaningOf(err)
	unknown := number(err) != 0 && meaning == servererr.Meaning{}
	return unknown || meaning.Kind == servererr.Configuration
}

func (s *Store) renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, valid, err := store.ValidateBatch(claims, store.Claim.Validate)
	if err != nil || len(valid) == 0 {
		return results, err
	}

	renew := func(b batchText, some ...int) (skipped []int, _ error) {
		entries := make([]entry, len(some))
		for n, i := range some {
			entries[n] = entry{name: claims[i].Name, owner: claims[i].Owner, ttl: claims[i].TTL}
		}

		responses, err := hosts.Retry(func() ([]claimResult, error) {
			return s.send(ctx, sqlpool.Call{Op: "renew", Priority: budget.Renewing}, b, entries...)
		})

		for n, i := range some {
			if err != nil {
				results[i].Err = err
				continue
			}

			results[i] = responses[n].result("renew", entries[n])
			if errors.Is(results[i].Err, sqlpool.ErrLocked) {
				skipped = append(skipped, i)
			}
		}
		return skipped, err
	}

	for _, i := range valid {
		s.pool.Renewing(claims[i])
	}

	skipped, err := renew(s.renewals, valid...)
	if number(err) == lockTimeout { // this batch waits for no row, so the whole table must be locked
		err = servererr.BlockFinder(s.describeTableLock).Explain(ctx, "", err)
	}
	if err != nil {
		return nil, err
	}

	for _, i := range valid {
		s.pool.Renewed(claims[i], results[i])
	}

	// Fenced transactions can follow each other without a gap, so a renewal has to queue for its row. However many rows
	// are locked, the call waits for only one of them, and for none if the delay would endanger a lease that is already
	// renewed.
	hurried := slices.ContainsFunc(valid, func(i int) bool { return results[i].Err == nil && claims[i].TTL < ampleTTL })
	if len(skipped) > 0 && !hurried {
		n := rand.IntN(len(skipped)) // the choice is random so that each row gets its turn
		_, _ = renew(s.lockedRenewal, skipped[n])
		skipped = slices.Delete(skipped, n, n+1)
		if len(skipped) > 0 {
			_, _ = renew(s.renewals, skipped...)
		}
	}
	return sqlpool.Results(results, valid)
}

// result turns r into the result of a renewal, release or finish.
func (r claimResult) result(op string, c entry) store.Result {
	if !r.chosen && isOwner(c, r) { // even if the row has expired, the session that has locked it may be renewing it
		return store.Result{Err: locked(op)}
	}
	return store.Result{Lease: r.row, Err: store.Lost(c.key(), r.row)}
}

// startRelease is the nonblocking form of [Store.Release], for the single claim of an Unlock. It sends [releaseSQL].
func (s *Store) startRelease(c *call.Batch) {
	resume := func(ctx context.Context, c store.Claim, r claimResult, err error) ([]store.Result, error) {
		result := s.resumeRelease(ctx, c, r, err)
		return sqlpool.Results([]store.Result{result}, []int{0})
	}

	release := s.beginRelease(c.Claims[0])
	s.releases.operation.Start(c, release, settleRelease, resume)
}

// settleRelease returns the result if the first statement has deleted the row, and no further one is needed.
func settleRelease(c store.Claim, r claimResult) ([]store.Result, bool) {
	result := r.result("release", releaseEntry(c))
	return []store.Result{result}, result.Err == nil && r.nextWaiter.Owner != c.Owner
}

// Release implements [store.Store]. It takes one round trip.
func (s *Store) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, valid, err := store.ValidateBatch(claims, store.Claim.ValidateKey)
	if err != nil {
		return nil, err
	}

	sqlpool.Each(valid, store.MaxBatch, func(i int) {
		release := s.beginRelease(claims[i])
		r, err := s.releases.operation.Do(ctx, release)
		results[i] = s.resumeRelease(ctx, claims[i], r, err)
	})
	return sqlpool.Results(results, valid)
}

// beginRelease notes that a lease ends, and returns the entry for the statement that deletes it.
func (s *Store) beginRelease(c store.Claim) entry {
	s.hosts.AllowCommits()
	s.watch.Forget(c)
	s.pool.Released(c)
	return releaseEntry(c)
}

func releaseEntry(c store.Claim) entry { return entry{name: c.Name, owner: c.Owner} }

// resumeRelease continues a release after its batched statement.
func (s *Store) resumeRelease(ctx context.Context, c store.Claim, r claimResult, err error) store.Result {
	r, err = s.releases.resume(ctx, releaseEntry(c), r, err)
	if err != nil {
		return store.Result{Err: err}
	}

	s.deleteNextWaiter(ctx, c.Owner, r)
	return r.result("release", releaseEntry(c))
}

// Finish implements [store.Finisher]. It takes one round trip.
func (s *Store) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	if err := errors.Join(c.ValidateKey(), store.ValidateHold(hold)); err != nil {
		return store.Lease{}, err
	}

	s.hosts.AllowCommits()
	finish := entry{name: c.Name, owner: c.Owner, other: store.FinishedOwner(c.Owner), ttl: hold}
	s.pool.Released(c)
	r, err := s.finishes.do(ctx, finish)
	if err != nil {
		return r.row, err
	}

	s.deleteNextWaiter(ctx, c.Owner, r)
	if isFinished(finish, r) {
		return r.row, nil
	}

	result := r.result("finish", finish)
	return result.Lease, result.Err
}

// isFinished reports whether this call of Finish, or an earlier attempt, has finished the row.
func isFinished(c entry, r claimResult) bool { return r.row.Owner == c.other && r.row.Left > 0 }

// isUnfinished implements [write.due] for finishSQL.
func isUnfinished(c entry, r claimResult) bool { return isOwner(c, r) && !isFinished(c, r) }
