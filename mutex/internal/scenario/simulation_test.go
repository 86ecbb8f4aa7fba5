package scenario_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// world contains several processes that use locks, in fake time. Each has its own client and connection.
type world struct {
	t     *testing.T
	mem   *memory.Store
	start time.Time
	end   time.Time // when the loops stop

	mu     sync.Mutex
	rng    *rand.Rand
	inside map[string]int
	grants []grant

	// As on PostgreSQL, a refused claim that waits holds a row lock on its next-waiter row until it commits. A grant
	// does not wait for that row lock, and therefore leaves its own next-waiter row behind.
	nextWaiters map[string]lockedNextWaiter
	leftBehind  int
}

type lockedNextWaiter struct {
	owner string
	until time.Time
}

// roundTrip is how long the store takes for a response, ± 20 %.
const roundTrip = 4 * time.Millisecond

// grant describes one hold of the lock.
type grant struct {
	process  int
	from, to time.Duration // since the start
	waited   time.Duration // since Lock was called
}

// simulate runs f in a bubble, and then the processes that f has started, until the time is over. It returns the grants
// in order.
func simulate(t *testing.T, duration time.Duration, f func(w *world)) []grant {
	t.Helper()
	var w *world
	synctest.Test(t, func(t *testing.T) {
		w = &world{
			t: t, mem: memory.New(), start: time.Now(), end: time.Now().Add(duration),
			rng: rand.New(rand.NewPCG(1, 2)), inside: map[string]int{}, nextWaiters: map[string]lockedNextWaiter{},
		}
		f(w)
		time.Sleep(time.Until(w.end) + time.Minute) // for the last holds, and for clients that close
	})
	return w.grants
}

// wire is the connection of a process.
type wire struct {
	w       *world
	foreign bool         // the client ignores next-waiter rows
	hangs   float64      // the fraction of statements that hang for 1.5 s, half of them before they are executed
	loses   float64      // the fraction of responses that are lost
	lies    float64      // the fraction of bulk reads that report every name as free, and list it twice
	asked   atomic.Int64 // number of acquisitions
}

const hang = 1500 * time.Millisecond

// Queues implements store.Queuer.
func (c *wire) Queues() bool { return !c.foreign }

func send[T any](c *wire, statement func() (T, error)) (T, error) {
	c.w.mu.Lock()
	half := time.Duration(float64(roundTrip/2) * (0.8 + 0.4*c.w.rng.Float64()))
	before, after, lost := c.w.rng.Float64() < c.hangs/2, c.w.rng.Float64() < c.hangs/2, c.w.rng.Float64() < c.loses
	c.w.mu.Unlock()
	var none T
	time.Sleep(half)
	if before {
		time.Sleep(hang)
	}
	result, err := statement()
	if after {
		time.Sleep(hang)
	}
	time.Sleep(half)
	if lost {
		return none, &store.UnavailableError{Op: "test", Unclear: true, Err: errors.New("the connection is lost")}
	}
	return result, err
}

func (c *wire) Acquire(_ context.Context, claim store.Claim) (store.Lease, error) {
	c.asked.Add(1)
	if c.foreign { // for the store, this client has always waited longest
		claim.Waits, claim.Waited = false, 24*time.Hour
		time.Sleep(time.Duration(c.asked.Load()%4) * 100 * time.Millisecond) // after a release, it does not ask again at once
	}
	return send(c, func() (store.Lease, error) { return c.w.acquire(claim) })
}

// acquire is the Acquire of a server that locks rows.
func (w *world) acquire(claim store.Claim) (store.Lease, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, next := context.Background(), w.nextWaiters[claim.Place()]
	if next.owner == claim.Owner && time.Now().Before(next.until) {
		skips := claim
		skips.Line, skips.Waits = "no next waiter", false
		if lease, err := w.mem.Acquire(ctx, skips); err == nil {
			w.leftBehind++
			return lease, nil
		}
	}
	lease, err := w.mem.Acquire(ctx, claim)
	if held, ok := errors.AsType[*store.HeldError](err); ok && claim.Waits {
		if next.until = time.Now().Add(roundTrip / 2); held.Next {
			next.owner = claim.Owner
		}
		w.nextWaiters[claim.Place()] = next
	}
	return lease, err
}

func (c *wire) Renew(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(c, func() ([]store.Result, error) { return c.w.mem.Renew(context.Background(), claims) })
}

func (c *wire) Release(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(c, func() ([]store.Result, error) { return c.w.mem.Release(context.Background(), claims) })
}

func (c *wire) Survey(_ context.Context, names []string) (store.Survey, error) {
	return send(c, func() (store.Survey, error) {
		if rand.Float64() < c.lies {
			return store.Survey{Free: slices.Repeat(names, 2)}, nil
		}
		return c.w.mem.Survey(context.Background(), names)
	})
}

// client starts a process, which ends with the simulation.
func (w *world) client(c *wire) *mutex.Client {
	c.w = w
	client, err := mutex.New(c, mutex.Config{})
	require.NoError(w.t, err)
	time.AfterFunc(time.Until(w.end)+40*time.Second, func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = client.Close(ctx)
	})
	return client
}

// work holds the lock for this time, and records it.
func (w *world) work(process int, g *mutex.Guard, asked time.Time, d time.Duration) {
	w.mu.Lock()
	w.inside[g.Name()]++
	alone := w.inside[g.Name()] == 1
	now := time.Since(w.start)
	w.grants = append(w.grants, grant{process: process, from: now, to: now + d, waited: time.Since(asked)})
	w.mu.Unlock()
	if !alone {
		w.t.Error("two processes hold the lock")
	}
	time.Sleep(d)
	w.mu.Lock()
	w.inside[g.Name()]--
	w.mu.Unlock()
	if err := g.Unlock(); err != nil && !errors.Is(err, store.ErrUnavailable) {
		w.t.Error(err)
	}
}

// loop locks "job", works and unlocks repeatedly.
func (w *world) loop(process int, c *mutex.Client, work time.Duration) {
	w.loopOn(process, func(ctx context.Context, opts ...mutex.Option) (*mutex.Guard, error) {
		return c.Lock(ctx, "job", opts...)
	}, always(work))
}

func (w *world) loopOn(process int, lock func(context.Context, ...mutex.Option) (*mutex.Guard, error), work func() time.Duration) {
	w.repeat(func(ctx context.Context) error {
		asked := time.Now()
		g, err := lock(ctx, mutex.WithParent(context.Background()))
		if err == nil {
			w.work(process, g, asked, work())
		}
		return err
	})
}

// repeat calls f on a new goroutine, until the time is over.
func (w *world) repeat(f func(context.Context) error) {
	go func() {
		ctx, cancel := context.WithDeadline(context.Background(), w.end)
		defer cancel()
		for ctx.Err() == nil {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				w.t.Error(err)
			}
		}
	}()
}

func always(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func between(least, most time.Duration) func() time.Duration {
	return func() time.Duration { return least + rand.N(most-least) }
}
