package faultmatrix

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/callpath"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// The default timing of a client.
const (
	ttl   = 30 * time.Second
	renew = 10 * time.Second
	trust = 27 * time.Second
)

// settleTime is how long a client gets for its cleanups after a fault has ended.
const settleTime = 6 * time.Second

// trial is one use of a lock, with a fault that begins at one of its steps.
type trial struct {
	t     *testing.T
	db    *database
	way   way
	fault fault
	step  int
	id    int
	name  string // of the lock

	ctx    context.Context
	cancel context.CancelFunc
	store  store.Store   // the link
	locks  *mutex.Client // the client under test
	others *mutex.Client // another process, which has no faults

	// Only the goroutine of the call writes these.
	guard   *mutex.Guard // the guard to detach
	handle  mutex.Handle
	expires time.Time // of the handle's row, before the call
	worked  bool
	cutOff  bool // the work's context was canceled under it

	hit        atomic.Bool // the fault has begun
	stale      atomic.Bool // reads go to a secondary that lags
	misrouted  atomic.Bool // reads and renewals go to a former primary with an empty table
	failedOver atomic.Bool
	contended  atomic.Bool             // another process has held the lock during the call
	adopted    atomic.Bool             // another process has adopted the handle
	stray      atomic.Pointer[request] // is executed after the call has returned
	healed     chan struct{}           // closed when a disturbance has ended

	mu      sync.Mutex
	idle    sync.Cond // signals that running has fallen
	running int       // requests in flight, and goroutines from spawn
	ahead   int       // the number of steps until the fault begins, or zero if it will not begin
	route   route     // of all requests during a disturbance; otherwise nil
	holders map[string]func() bool
	claimed map[string]bool // the names that the client has asked for, including those of witness rows
	orphan  string          // the owner of an Acquire that was executed without the client's knowledge
	log     []string

	began, stopped, workBegan, workEnded, returned time.Time // stopped is the time of the cancellation or Close
}

func newTrial(t *testing.T, db *database, w way, f fault, step int) *trial {
	db.trials++
	c := &trial{
		t: t, db: db, way: w, fault: f, step: step, id: db.trials, name: fmt.Sprintf("%d/job", db.trials),
		healed: make(chan struct{}), holders: map[string]func() bool{}, claimed: map[string]bool{}, began: time.Now(),
	}
	c.idle.L, c.store = &c.mu, callpath.Batched(link{c})
	c.ctx, c.cancel = context.WithCancel(t.Context())
	cfg := mutex.Config{Instance: "subject"}
	if f.name == openBreaker {
		cfg.Breaker = breaker.Config{OpenFor: renew} // longer than an Unlock retries
	}
	var err error
	c.locks, err = mutex.New(c.store, cfg)
	require.NoError(t, err)
	c.others, err = mutex.New(db.table, mutex.Config{Instance: "other"})
	require.NoError(t, err)
	return c
}

func (c *trial) run() {
	defer c.cancel()
	if c.way.prepare != nil {
		c.way.prepare(c)
	}
	c.locked(func() { c.ahead = c.step })
	c.checkpoint()
	c.mark(&c.began)
	err := c.way.call(c)
	c.locked(func() { c.ahead, c.returned = 0, time.Now() })
	c.note("the call returns: %v", err)

	clean := c.settle()
	c.checkResult(err)
	if clean {
		c.checkTimeLimits()
		if c.way.verify != nil {
			c.way.verify(c, err)
		}
		c.checkRows()
	}
	_ = c.locks.Close(c.t.Context()) // checkRows has looked for what it would report
	_ = c.others.Close(c.t.Context())
	c.wait()
	if c.t.Failed() {
		c.locked(func() { c.t.Log("\n" + strings.Join(c.log, "\n")) })
	}
}

// settle waits for the end of the fault and of the client's cleanups. It reports false if a cleanup has timed out on a
// real database, which a busy machine can cause.
func (c *trial) settle() bool {
	c.wait()
	if r := c.stray.Load(); r != nil {
		c.replay(r)
	}
	if !c.db.simulated() {
		return c.locks.Close(c.t.Context()) == nil
	}
	if c.failedOver.Load() { // The failover may have undone a release, and then the row has to expire.
		time.Sleep(ttl)
	}
	time.Sleep(settleTime)
	return true
}

// Errorf lets assertions report to the trial, from any goroutine.
func (c *trial) Errorf(format string, args ...any) {
	c.t.Helper()
	c.t.Errorf("with the fault at step %d: %s", c.step, fmt.Sprintf(format, args...))
}

// note adds a line to the log that a failed trial prints.
func (c *trial) note(format string, args ...any) {
	c.locked(func() {
		c.log = append(c.log, fmt.Sprintf("%8.3f s  ", time.Since(c.began).Seconds())+fmt.Sprintf(format, args...))
	})
}

func (c *trial) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *trial) mark(moment *time.Time) { c.locked(func() { *moment = time.Now() }) }

func (c *trial) count(delta int) {
	c.locked(func() { c.running += delta })
	c.idle.Broadcast()
}

func (c *trial) spawn(f func()) {
	c.count(+1)
	go func() {
		defer c.count(-1)
		f()
	}()
}

func (c *trial) wait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running > 0 {
		c.idle.Wait()
	}
}

// advance counts a step, and reports whether the fault begins at it.
func (c *trial) advance() (due bool) {
	c.locked(func() { due, c.ahead = c.ahead == 1, max(c.ahead-1, 0) })
	if due {
		c.hit.Store(true)
		c.note("the fault begins")
	}
	return due
}

// checkpoint is a step for the faults that need no request.
func (c *trial) checkpoint() {
	if c.fault.begin != nil && c.advance() {
		c.fault.begin(c)
	}
}

// carry counts a request as a step, and sends it on its route.
func (c *trial) carry(r *request) error {
	c.count(+1)
	defer c.count(-1)
	if c.fault.strike != nil && c.advance() {
		return c.fault.strike(c, r)
	}
	c.checkpoint()
	if route := c.disturbance(); route != nil {
		return route(r)
	}
	return healthy(r)
}

// replay executes a request without the client's knowledge.
func (c *trial) replay(r *request) {
	if r.replay(); r.op == "acquire" {
		c.locked(func() { c.orphan = r.claims[0].Owner })
	}
}

// disturb sends all requests on a route while during runs in the background. A rival asks for the lock at the end.
func (c *trial) disturb(via route, during func()) {
	c.locked(func() { c.route = via })
	c.spawn(func() {
		during()
		c.contend()
		c.locked(func() { c.route = nil })
		close(c.healed)
	})
}

func (c *trial) disturbance() route {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.route
}

// outlastTTL waits until the rows of a client that is cut off from now on have expired.
func (c *trial) outlastTTL() {
	time.Sleep(trust + time.Millisecond)
	assert.NotContains(c, c.liveHolders(), subject, "timeout: the holder has outlived its trust window")
	time.Sleep(beyondTTL - trust)
}

// work is what runs under the lock. In fake time, it lasts beyond the first renewal and beyond any disturbance.
func (c *trial) work(ctx context.Context) error {
	c.holding(func() bool { return ctx.Err() == nil }, func() {
		if c.db.simulated() {
			select {
			case <-time.After(renew + 2*time.Second):
			case <-ctx.Done():
			}
		}
		if c.disturbance() != nil {
			select {
			case <-c.healed:
			case <-ctx.Done():
			}
		}
	})
	return ctx.Err()
}

// holding runs f as the holder of the lock. live reports whether the holder may still rely on the lock.
func (c *trial) holding(live func() bool, f func()) {
	assert.False(c, c.worked, "true result: the work runs twice")
	c.worked = true
	c.mark(&c.workBegan)
	c.note("the work begins")
	c.enter(subject, live)
	c.checkNextWaiterDeleted()
	f()
	if !c.way.transacts || !c.db.oneWriter {
		c.contend()
	}
	c.cutOff = !live()
	c.note("the work ends")
	c.mark(&c.workEnded)
}
