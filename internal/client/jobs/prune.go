package jobs

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// maxPruning limits the jobs that are pruned at the same time, because each needs a connection to read its rows.
const maxPruning = 4

// pruner prunes the histories of jobs in the background. That takes several round trips, so no job waits for it.
type pruner struct {
	operator *Operator
	calls    *call.Calls
	start    func(func())

	mu   sync.Mutex
	jobs map[string]time.Duration // how long to keep the records of each job; not nil while run is active
}

// add schedules the history of a job for pruning.
func (p *pruner) add(name string, keep time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.jobs == nil {
		p.jobs = map[string]time.Duration{}
		p.start(p.run)
	}
	if len(p.jobs) < maxPending {
		p.jobs[name] = keep
	}
}

// run prunes jobs until none is left. An error drops the rest of the batch, since each job is pruned again at its next run.
func (p *pruner) run() {
	for jobs := p.take(); len(jobs) > 0; jobs = p.take() {
		group, ctx := errgroup.WithContext(context.Background())
		group.SetLimit(maxPruning)
		for name, keep := range jobs {
			group.Go(func() error {
				_, err := p.calls.Do(ctx, "record", p.operator.limit, func(ctx context.Context) (struct{}, error) {
					return struct{}{}, prune(ctx, p.operator.store, name, keep)
				})
				return err
			})
		}
		_ = group.Wait()
	}
}

// take returns the jobs that are waiting. If there are none, it marks run as finished.
func (p *pruner) take() map[string]time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	jobs := p.jobs
	p.jobs = nil
	if len(jobs) > 0 {
		p.jobs = map[string]time.Duration{}
	}
	return jobs
}

// prune deletes the records of a job that have dropped out of its history. It also renews the remaining records when half
// of their time is over. So a weekly job has ten records too, and they all expire only when the job has not run for keep.
func prune(ctx context.Context, st Store, name string, keep time.Duration) error {
	runs, err := recordsOf(ctx, st, name)
	if err != nil {
		return err
	}

	kept, old := split(runs)
	claims := func(runs []Run) (batch []store.Claim) {
		for _, r := range runs[:min(len(runs), store.MaxBatch)] {
			batch = append(batch, store.Claim{Name: r.row.Name, Owner: r.Owner, TTL: keep, Record: true})
		}
		return batch
	}

	if len(old) > 0 {
		_, err = st.Release(ctx, claims(old))
	}

	aging := slices.DeleteFunc(kept, func(r Run) bool { return r.row.Left > keep/2 })
	if err == nil && len(aging) > 0 {
		_, err = st.Renew(ctx, claims(aging))
	}
	return err
}
