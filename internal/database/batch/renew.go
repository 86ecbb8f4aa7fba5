package batch

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/store"
)

const (
	// probes is the number of single renewals that may fail before the batch no longer counts as the cause. If the
	// server refuses everything, a retry must not cost one request for each lock.
	probes = 2

	// singles is the number of single renewals that one call has in flight.
	singles = 8
)

// Renewal renews leases one by one if the server refuses their batch. Otherwise a full tempdb, or a trigger that rejects
// one row, would cost a process all its locks. A renewal is idempotent, so the outcome of the batch does not matter.
type Renewal struct {
	// Send is [store.Store.Renew] without the fallback.
	Send func(context.Context, []store.Claim) ([]store.Result, error)

	// Refused reports whether a working server has rejected a statement, for another reason than contention.
	Refused func(error) bool
}

// Do implements [store.Store.Renew].
func (r Renewal) Do(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := r.Send(ctx, claims)
	if len(claims) < 2 {
		return results, err
	}
	if err == nil {
		r.retry(ctx, claims, results)
		return results, nil
	}
	if !r.Refused(err) {
		return nil, err
	}

	results, valid, _ := store.ValidateBatch(claims, store.Claim.Validate) // Send has accepted the batch
	for _, i := range valid {
		results[i].Err = err
	}

	helped := r.retry(ctx, claims, results)
	if !helped {
		return nil, err
	}
	return results, nil
}

// retry sends each claim whose result is a refusal on its own, and reports whether the server has accepted any.
func (r Renewal) retry(ctx context.Context, claims []store.Claim, results []store.Result) bool {
	open := r.refusals(results)
	probed := slices.IndexFunc(open[:min(len(open), probes)], func(i int) bool {
		results[i] = r.alone(ctx, claims[i])
		return results[i].Err == nil || errors.Is(results[i].Err, store.ErrLost)
	})
	if probed < 0 {
		return false
	}

	// Hundreds of leases on a distant server may not fit into one call. It must return in time, or the caller would
	// retry the renewed leases too. The others keep the error of the batch.
	deadline, limited := ctx.Deadline()
	reserve := time.Until(deadline) / 4

	var group errgroup.Group
	group.SetLimit(singles)
	for _, i := range open[probed+1:] {
		if limited && time.Until(deadline) < reserve {
			break
		}
		group.Go(func() error {
			results[i] = r.alone(ctx, claims[i])
			return nil
		})
	}
	_ = group.Wait()
	return true
}

// refusals returns the indexes of the refused claims. They keep their order, which puts urgent leases first. Only the
// probes are chosen at random, so that a few rejected rows cannot fail every retry.
func (r Renewal) refusals(results []store.Result) (open []int) {
	for i, result := range results {
		if result.Err != nil && r.Refused(result.Err) {
			open = append(open, i)
		}
	}

	for n := range min(len(open), probes) {
		at := n + rand.IntN(len(open)-n)
		probe := open[at]
		open = slices.Delete(open, at, at+1)
		open = slices.Insert(open, n, probe)
	}
	return open
}

func (r Renewal) alone(ctx context.Context, c store.Claim) store.Result {
	results, err := r.Send(ctx, []store.Claim{c})
	if err != nil {
		return store.Result{Err: err}
	}
	return results[0]
}
