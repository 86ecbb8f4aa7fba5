package mutex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/tenure"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
	"github.com/aaravsoft/leasehold/store"
)

// admission connects the client's concurrency limiter, which has no locks or timers, to goroutines and real time.
type admission struct {
	cpu    [limiter.Queues]cpuLimiter
	warned atomic.Int64 // when the last warning about overload was logged, in Unix nanoseconds

	// Client.mu guards the following fields.
	limiter.Limiter
	probe *time.Timer // runs while tickets wait
}

// A cpuLimiter sheds the load of one queue when the client is short of CPU time. Arriving and leaving callers go through
// it before they take Client.mu. Responses and Unlock calls therefore never wait for that mutex behind thousands of
// callers, and handlers never wait behind a batch job.
//
// If the client's own CPU is the bottleneck, callers queue here, where the limiter cannot see them. They would reach it
// with too little time left, and waste the CPU. So a crowded cpuLimiter rejects callers just as a full queue does.
// Tests on fake time cannot show this effect, but BenchmarkOverload does.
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
	if l.callers.Add(1) >= crowd {
		arrived := time.Now()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.waited.Store(int64(time.Since(arrived)))
	}
	f()
	if l.callers.Add(-1) < crowd {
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
	select {
	case <-time.After(limiter.Slack): // without this delay, a caller that retries in a loop would add to the overload
	case <-ctx.Done():
	case <-cmp.Or(o.parent, ctx).Done():
		ctx = cmp.Or(o.parent, ctx)
	}
	c.reportOverload(name, now, errOverloaded)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", call.ContextError(ctx), errOverloaded)
	}
	return nil, errOverloaded
}

// endRequest reports the result of the request r to the limiter, and sets r to zero. It does nothing if r is already
// zero. Client.mu must be held.
func (c *Client) endRequest(r *limiter.Call, res tenure.Result) {
	switch {
	case *r == limiter.Call{}:
	case res.Kind == tenure.Granted, res.Kind == tenure.Unusable:
		c.endCall(*r, limiter.Granted)
	case res.Kind == tenure.Refused:
		c.endCall(*r, limiter.Refused)
	case errors.Is(res.Err, context.Canceled), errors.Is(res.Err, store.ErrLimit):
		c.endCall(*r, limiter.Abandoned)
	default:
		c.endCall(*r, limiter.Untimed)
	}
	*r = limiter.Call{}
}

// beginRelease counts a release against the concurrency limit, until endCall is called.
func (c *Client) beginRelease() limiter.Call {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limiter.SendRelease(time.Now())
}

// endCall tells the limiter that a call has ended, and wakes the requests that now fit. Client.mu must be held.
func (c *Client) endCall(call limiter.Call, outcome limiter.Outcome) {
	c.limiter.End(time.Now(), call, outcome)
	c.wakeLimited()
}

// wakeLimited wakes the waiting requests for which there is room. Client.mu must be held.
func (c *Client) wakeLimited() {
	if c.limiter.Waiting() > 0 {
		c.limiter.Open(time.Now())
		c.followLimiter()
	}
}

// followLimiter must be called after each change to the limiter, with Client.mu held. It tells the cpuLimiters which
// queues are full. It also keeps a timer running for as long as tickets wait, because the calls in flight may never end
// and wake them.
func (c *Client) followLimiter() {
	a := &c.limiter
	switch waiting := a.Waiting() > 0; {
	case !waiting && a.probe == nil:
		return
	case !waiting:
		a.probe.Stop()
		a.probe = nil
	case a.probe == nil:
		a.probe = time.AfterFunc(limiter.Slack, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.wakeLimited(); a.probe != nil {
				a.probe.Reset(limiter.Slack)
			}
		})
	}
	now := time.Now()
	for i := range a.cpu {
		a.cpu[i].full.Store(a.Full(now, i))
	}
}

var errOverloaded = &store.UnavailableError{Op: "acquire", Err: store.ErrOverloaded}

// rejectedError is errOverloaded with the name of the lock. Its text is built on demand, because CPU time is scarce
// under overload.
type rejectedError struct{ name string }

func (e *rejectedError) Error() string {
	return fmt.Sprintf("mutex: lock %q: %v", e.name, errOverloaded)
}
func (e *rejectedError) Unwrap() error { return errOverloaded }

// keptBack returns an error if the limiter is the reason why the callers have no lock, and nil otherwise.
func (l *waitList) keptBack(now time.Time) error {
	switch a := &l.client.limiter; {
	case !a.KeepsBack(now, &l.callers.Ticket, l.last != nil):
	case !a.Stalls(now):
		return errOverloaded
	case !errors.Is(l.last, ErrUnavailable): // if the store has returned such an error itself, that one says more
		return &store.UnavailableError{Op: "acquire", Err: errNoResponse}
	}
	return nil
}

// reportOverload emits the event for a rejected caller if err is an overload. It also logs a warning, at most once
// every warnEvery.
func (c *Client) reportOverload(name string, started time.Time, err error) {
	if !c.events.wants(evRefused) || !errors.Is(err, store.ErrOverloaded) {
		return
	}
	c.events.emit(evRefused, Event{Name: name, Waited: time.Since(started), Err: errOverloaded})
	now, last := time.Now().UnixNano(), c.limiter.warned.Load()
	if log := c.cfg.Logger; log != nil && time.Duration(now-last).Abs() >= warnEvery && c.limiter.warned.CompareAndSwap(last, now) {
		c.events.call(func() { log.Warn("leasehold: the store is overloaded, and callers are rejected") })
	}
}
