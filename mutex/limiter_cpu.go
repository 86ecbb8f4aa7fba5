package mutex

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
	"github.com/aaravsoft/leasehold/store"
)

// A cpuLimiter sheds load when the client is short of CPU time. Callers of Lock pass through [cpuLimiter.run] before
// they take Client.mu to begin or end their wait. Responses and Unlock calls therefore never wait for that mutex behind
// thousands of callers.
//
// The concurrency limiter sorts callers into queues by their deadlines, and each queue has its own cpuLimiter. So a
// request handler with a short deadline never waits here behind a batch job.
//
// While the queue is full, [Client.admit] rejects callers before they cost any CPU time. Tests on fake time cannot show
// the need for this early rejection, but without it, BenchmarkOverload serves almost no request at twice the peak load.
//
// At still higher loads, callers pile up in run, where the concurrency limiter cannot see them. They would reach that
// limiter with too little time left, and waste the CPU. So admit also rejects callers if the wait in run is too long.
type cpuLimiter struct {
	mu      sync.Mutex
	full    atomic.Bool  // the latest result of [limiter.Limiter.Full] for this queue
	callers atomic.Int64 // the number of callers that are in run, including those that wait for mu
	waited  atomic.Int64 // how long the latest caller had to wait, or zero if there is no crowd
}

// crowd is the number of callers at which a cpuLimiter counts as crowded. It is more than one batched statement can
// serve. If fewer callers wait for a long time, the cause is other load on the machine.
const crowd = store.MaxBatch + 1

// run calls f. Once the number of concurrent callers reaches [crowd], further callers take turns under a mutex.
//
// Below that number, run takes no mutex. A goroutine that competes with a batch job may get no CPU time for a second,
// and if it held the mutex, it would block all other callers for that long.
func (l *cpuLimiter) run(f func()) {
	callers := l.callers.Add(1)
	if callers >= crowd {
		arrived := time.Now()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.waited.Store(int64(time.Since(arrived)))
	}

	f()

	callers = l.callers.Add(-1)
	if callers < crowd {
		l.waited.Store(0)
	}
}

// tooSlowFor reports whether the wait in run takes more than a quarter of the time that a caller has left.
func (l *cpuLimiter) tooSlowFor(now, deadline time.Time) bool {
	waited := time.Duration(l.waited.Load())
	return waited > 0 && !deadline.IsZero() && waited > deadline.Sub(now)/4
}

// admit returns the [cpuLimiter] that a new caller must pass through. It returns ErrOverloaded instead if the caller's
// queue in the concurrency limiter is full, or if the CPU is too busy. Rejecting a caller this early saves CPU time for
// the callers who can be served.
func (c *Client) admit(ctx context.Context, name string, o options, t timing) (*cpuLimiter, error) {
	now := time.Now()
	caller := c.caller(ctx, now, o, t)
	deadline := caller.Deadline()
	cpu := &c.limiter.cpu[limiter.QueueFor(now, deadline)]
	if !cpu.full.Load() && !cpu.tooSlowFor(now, deadline) {
		return cpu, nil
	}

	parent := cmp.Or(o.parent, ctx)
	select {
	case <-time.After(limiter.Slack): // without this delay, a caller that retries in a loop would add to the overload
	case <-ctx.Done():
	case <-parent.Done():
		ctx = parent // report the parent's error below
	}

	c.reportOverload(name, now, errOverloaded)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", call.ContextError(ctx), errOverloaded)
	}
	return nil, errOverloaded
}
