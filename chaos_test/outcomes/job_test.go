package outcomes

import (
	"context"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// job is the scheduled job of a run. Each worker calls it at each tick.
type job struct {
	way
	name   string
	ttl    time.Duration
	reopen bool
}

func (r *run) drawJob(d dice) job {
	// With the long TTL, one call of the store may take longer than the hold.
	j := job{way: oneOf(d, byOnce, byOnce, byOnce, byDoTx, byWrite, byLockAll, byRequest), name: r.prefix + "job", ttl: oneOf(d, ttl, ttl, 10*ttl), reopen: d.chance(0.5)}
	if j.what == byWrite.what {
		j.name, j.ttl = r.catalog(), oneOf(d, ttl, 30*ttl, 30*ttl)
	}
	return j
}

func (r *run) untilTick() time.Duration { return interval - time.Since(r.began)%interval }

// tick calls the job on one worker. The workers' clocks differ by less than half of the hold, as the manual requires.
func (r *run) tick(d dice, p *process) {
	for next := time.Duration(0); r.sleep(next + d.N(hold/2)); next = r.untilTick() {
		c := r.newCall(d, p.current(), r.job.what, r.job.name)
		c.tick = 1 + int(time.Since(r.began)/interval)
		c.opts = append(c.opts, mutex.WithMinHold(hold), mutex.WithTTL(r.job.ttl))
		if r.job.reopen {
			c.opts = append(c.opts, mutex.WithReopenOnFailure())
		}
		if d.chance(r.faults) {
			c.client.link.suffer(oneOf(d, slowRequest, slowResponse), ttl+d.N(hold))
		}
		if r.job.what == byWrite.what && d.chance(0.5) {
			c.client.link.stallAfterRefusal(hold + ttl/2 + d.N(ttl)) // until another writer's hold has ended
		}
		c.make(r.job.way)
		r.look()
	}
}

// crowd sends more readers than there are slots just before each tick, so that a scheduled writer has to wait for them.
func (r *run) crowd(d dice, p *process) {
	for r.sleep(r.untilTick() - ttl/4) {
		var all sync.WaitGroup
		for range 2 * readers {
			c := r.newCall(d, p.current(), byRead.what, r.catalog())
			c.opts = append(c.opts, mutex.WithWait(ttl))
			all.Go(func() { c.make(byRead) })
		}
		r.sleep(ttl / 2) // past the tick
		all.Wait()
	}
}

// holdJobName does other work under the job's name, without a minimum hold, as a manual repair would.
func (r *run) holdJobName(d dice, p *process) {
	for r.sleep(d.N(interval)) {
		c := r.newCall(d, p.current(), byDo.what, r.job.name)
		c.opts = append(c.opts, mutex.WithWait(oneOf(d, 0, ttl)))
		c.make(byDo)
	}
}

// pauseAndResume is an operator. After an error it mostly repeats its call. Some operators are far from the database, so
// that a failover can come between two steps of one call.
func (r *run) pauseAndResume(d dice) {
	latency := oneOf(d, 0, ttl/4)
	operate := func(what string, pause time.Duration, op func(context.Context, *client) error) {
		for again := true; again; {
			r.look()
			c := r.newCall(d, r.admin.current(), what, r.job.name)
			c.pause = pause
			c.client.link.slowDown(latency)
			ctx, cancel := context.WithTimeout(context.Background(), interval)
			c.returns(op(ctx, c.client))
			cancel()
			r.look()
			again = c.err != nil && d.chance(0.8) && r.sleep(d.N(ttl/10))
		}
	}
	for r.sleep(d.N(interval)) {
		pause := time.Millisecond + d.N(oneOf(d, hold, 2*hold, time.Hour))
		operate("Pause", pause, func(ctx context.Context, c *client) error { return c.Pause(ctx, r.job.name, pause, "by the operator") })
		if r.sleep(d.N(oneOf(d, ttl/4, interval))) && d.chance(0.8) {
			operate("Resume", 0, func(ctx context.Context, c *client) error { return c.Resume(ctx, r.job.name) })
		}
	}
	r.look()
}

// breakLocks is an operator who takes locks away from running work.
func (r *run) breakLocks(d dice) {
	names := append(append(slots(r.catalog()), r.accounts()...), r.catalog(), r.job.name, r.job.name)
	for r.sleep(d.N(ttl / 3)) {
		r.breakLock(oneOf(d, names...))
	}
}

// breakLock takes the name away from its holder, if it has one.
func (r *run) breakLock(name string) {
	row, err := r.table.Get(context.Background(), name)
	if err == nil && !store.IsFinished(row.Owner) && !store.IsBroken(row.Owner) {
		_, _ = r.admin.current().link.Break(context.Background(), row.Name, row.Owner)
	}
}

// reading is the job's history at one time.
type reading struct {
	span
	runs []mutex.Run
}

// monitor reads the job's history from time to time.
func (r *run) monitor(d dice) {
	for r.sleep(d.N(ttl)) {
		_ = r.readHistory() // the primary may be down
	}
}

// readHistory uses a new client without faults, which knows only what is in the table.
func (r *run) readHistory() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	locks, err := mutex.New(r.table, mutex.Config{})
	if err != nil {
		return err
	}
	defer locks.Close(ctx)
	from := time.Now()
	runs, err := locks.History(ctx, r.job.name)
	if err == nil {
		r.readings = append(r.readings, reading{span{from, time.Now()}, runs})
	}
	return err
}
