package limiter_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// A profile describes the performance of a simulated database. The zero value is infinitely fast.
type profile struct {
	capacity int           // the number of locks per second at which its processor is fully used
	latency  time.Duration // of the network, whatever the load
	jitter   time.Duration // the most that is added to the latency at random

	// Each row of a statement takes this long without using the processor, as with a slow trigger.
	perGrant, perRelease time.Duration

	unbatched bool          // each call is a statement of its own, as in a third-party store
	rowLock   time.Duration // how long a call waits for its row if the name begins with "locked/"
}

// A database executes statements in fake time. It finishes a statement even if the caller has given up.
type database struct {
	rows  *memory.Store
	polls atomic.Int64 // the number of requests that have reported an earlier wait

	mu      sync.Mutex
	profile profile
	random  *rand.Rand
	idle    time.Time // when the processor will have finished its current work
	resumes time.Time // the network holds all responses back until then
}

func (db *database) current() profile {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.profile
}

func (db *database) become(p profile) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.profile = p
}

// stall holds all responses back for the next d.
func (db *database) stall(d time.Duration) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.resumes = time.Now().Add(d)
}

// compute uses the processor for a statement with n rows. Concurrent statements take turns. A lock is two rows, one in a
// grant and one in a release.
func (db *database) compute(n int) {
	const slice = 10 * ms
	capacity := db.current().capacity
	if capacity == 0 {
		return
	}
	for work := time.Duration(n) * second / time.Duration(2*capacity); work > 0; work -= slice {
		db.mu.Lock()
		wait := max(time.Until(db.idle), 0) + min(work, slice)
		db.idle = time.Now().Add(wait)
		db.mu.Unlock()
		time.Sleep(wait)
	}
}

// respond takes as long as the network does.
func (db *database) respond() {
	db.mu.Lock()
	wait := max(time.Until(db.resumes), 0) + db.profile.latency + time.Duration(db.random.Float64()*float64(db.profile.jitter))
	db.mu.Unlock()
	time.Sleep(wait)
}

type statement func([]store.Claim) ([]store.Result, error)

func (db *database) grant(claims []store.Claim) ([]store.Result, error) {
	time.Sleep(time.Duration(len(claims)) * db.current().perGrant)
	db.compute(len(claims))
	defer db.respond()
	results := make([]store.Result, len(claims))
	for i, c := range claims {
		if c.Waited > 0 {
			db.polls.Add(1)
		}
		results[i].Lease, results[i].Err = db.rows.Acquire(context.Background(), c)
	}
	return results, nil
}

func (db *database) release(claims []store.Claim) ([]store.Result, error) {
	time.Sleep(time.Duration(len(claims)) * db.current().perRelease)
	db.compute(len(claims))
	defer db.respond()
	return db.rows.Release(context.Background(), claims)
}

type (
	starterField = call.StarterField
	batches      = batch.Queue[store.Claim, store.Result]
)

// remote is the store of one client. It batches its calls with the same code as the SQL stores.
type remote struct {
	starterField
	db                      *database
	grants, polls, releases *batches
}

func (db *database) open() *remote {
	r := &remote{db: db, grants: batched("acquire", db.grant), polls: batched("acquire", db.grant), releases: batched("release", db.release)}
	if p := db.current(); p.unbatched || p.rowLock > 0 {
		return r
	}
	r.starterField = call.NewStarterField(r, func() call.Starter {
		return batch.NewStarter(r, func(c *call.Acquisition) {
			r.grants.Start(c, c.Claims[0], func(res store.Result, err error) { batch.EndAcquire(c, res, err) })
		}, func(c *call.Batch) {
			r.releases.Start(c, c.Claims[0], func(res store.Result, err error) { batch.EndRelease(c, res, err) })
		})
	})
	return r
}

func batched(op string, execute statement) *batches {
	connections := make(chan struct{}, 12)
	send := func(ctx context.Context, take func() []store.Claim) ([]store.Result, error) {
		select {
		case connections <- struct{}{}:
			defer func() { <-connections }()
		case <-ctx.Done():
			return nil, &store.UnavailableError{Op: op, Err: ctx.Err()}
		}
		time.Sleep(20 * time.Microsecond) // Calls of the same instant form one batch, whatever the scheduler does.
		return execute(take())
	}
	return &batches{Op: op, Slots: batch.Slots, Overdue: batch.Briefly, Send: send}
}

// send passes a call to the next batch of q, unless the call needs a statement of its own.
func (r *remote) send(ctx context.Context, q *batches, alone statement, claims ...store.Claim) ([]store.Result, error) {
	switch p := r.db.current(); {
	case strings.HasPrefix(claims[0].Name, "locked/"):
		time.Sleep(p.rowLock)
		return alone(claims)
	case p.unbatched, len(claims) > 1:
		return alone(claims)
	}
	result, err := q.Do(ctx, claims[0])
	if err != nil {
		return nil, err
	}
	return []store.Result{result}, nil
}

func (r *remote) Queues() bool { return true }

func (r *remote) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	q := r.grants
	if batch.IsPoll(c) {
		q = r.polls
	}
	results, err := r.send(ctx, q, r.db.grant, c)
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}

func (r *remote) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return r.send(ctx, r.releases, r.db.release, claims...)
}

func (r *remote) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	r.db.compute(len(claims))
	defer r.db.respond()
	return r.db.rows.Renew(ctx, claims)
}

func (r *remote) Survey(ctx context.Context, names []string) (store.Survey, error) {
	r.db.compute(1)
	defer r.db.respond()
	return r.db.rows.Survey(ctx, names)
}
