package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// worker is one process, which works on its fair share of the partitions.
//
// Each worker announces itself by holding a lock with its own name, so listing those locks tells every worker how many
// workers there are. A worker then runs one goroutine for each partition in its share, and each goroutine holds or
// waits for any partition.
//
// A request that the work has already sent can arrive after its partition has moved. Real work therefore saves its
// progress in DoTx with mutex.WithJoin, or is idempotent.
type worker struct {
	locks      *mutex.Client
	store      store.Inspector
	partitions []string
	work       func(ctx context.Context, partition string) // runs until ctx is canceled
}

const (
	workerPrefix = "workers/"
	balanceEvery = time.Second
)

// run works until ctx is canceled. id must differ from that of every other worker.
func (w *worker) run(ctx context.Context, id string) error {
	me := workerPrefix + id
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { // leader.Run reacquires the lock if it is lost in an outage
		return leader.Run(ctx, w.locks, me, func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
	})

	partitions := w.locks.Any("partitions", w.partitions...)
	var stops []context.CancelFunc // one for each goroutine
	for {
		select {
		case <-ctx.Done():
			return group.Wait()
		case <-time.After(balanceEvery):
		}

		share, err := w.share(ctx, me)
		if err != nil {
			continue // keep the share until the store is back
		}

		for len(stops) < share {
			ctx, stop := context.WithCancel(ctx)
			stops = append(stops, stop)
			group.Go(func() error { return w.serve(ctx, partitions) })
		}

		for _, stop := range stops[share:] { // give back the partitions beyond the share
			stop()
		}

		stops = stops[:share]
	}
}

// share returns how many partitions this worker should have. The shares of all workers add up to all partitions.
func (w *worker) share(ctx context.Context, me string) (int, error) {
	var workers []string
	for lease, err := range w.store.List(ctx, workerPrefix) {
		if err != nil {
			return 0, fmt.Errorf("list the workers: %w", err)
		}
		if lease.Left > 0 {
			workers = append(workers, lease.Name)
		}
	}

	rank := slices.Index(workers, me)
	if rank < 0 {
		return 0, nil // this worker does not hold its own lock, so the others do not count it
	}
	return (len(w.partitions) + rank) / len(workers), nil
}

// serve works on one partition at a time, until ctx is canceled.
func (w *worker) serve(ctx context.Context, partitions *mutex.Set) error {
	for {
		guard, err := partitions.Lock(ctx, mutex.WithStandby())
		if err != nil {
			if ctx.Err() != nil {
				return nil //nolint:nilerr // canceling ctx is the normal way to stop
			}
			return err
		}
		w.work(guard.Context(), guard.Name())
		_ = guard.Unlock() // if this fails, the lease expires
	}
}
