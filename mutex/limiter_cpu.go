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

// A cpuLimiter sheds the load of one queue when the client is short of CPU time. Arriving and leaving callers go through
// it before they take Client.mu. Responses and Unlock calls therefore never wait for that mutex behind thousands of
// callers, and handlers never wait behind a batch job.
//
// While the queue is full, [Client.admit] rejects callers before they cost any CPU time. Tests on fake time cannot show the
// need for that, but without it, BenchmarkOverload serves almost no request at twice the peak load.
//
// At still higher loads, callers queue here, where the limiter cannot see them. They would reach it with too little time
// left, and waste the CPU. So a crowded cpuLimiter rejects callers just as a full queue does.
type cpuLimiter struct {
	mu      sync.Mutex
	full    atomic.Bool  // the latest result of [limiter.Limiter.Full] for this queue
	callers atomic.Int64 // the number of callers that are in run, including those that wait for mu
	waited  atomic.Int64 // how long the latest caller had to wait, or zero if there is no crowd
}

// crowd is the number of callers at which a cpuLimiter counts as crowded. It is more than one batched statement can
// serve. If fewer callers wait for a long time, the cause is other load on the machine.
const crowd = store.MaxBatch + 1

// run calls f. If there is a crowd, it lets one caller in at a time. Otherwise it takes no mutex, because a handler
// that runs beside a batch job may get no CPU time for a second, and would keep all other callers out meanwhile.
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

// admit returns the cpuLimiter for a new caller, or an error if its queue is full or the CPU is too busy. A
// rejected caller joins no queue. Under overload, CPU time is scarce too, and waiting in vain would take it from the
// callers who can be served.
func (c *Client) admit(ctx context.Context, name string, o options, t timing) (*cpuLimiter, error) {
	now := time.Now()
	caller := c.caller(ctx, now, o, t)
	deadline := caller.Deadline()
	l := &c.limiter.cpu[limiter.QueueFor(now, deadline)]
	if !l.full.Load() && !l.tooSlowFor(now, deadline) {
		return l, nil
	}

	parent := cmp.Or(o.parent, ctx)
	select {
	case <-time.After(limiter.Slack): // without this delay, a caller that retries in a loop would add to the overload
	case <-ctx.Done():
	case <-parent.Done():
		ctx = parent
	}

	c.reportOverload(name, now, errOverloaded)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", call.ContextError(ctx), errOverloaded)
	}
	return nil, errOverloaded
}
