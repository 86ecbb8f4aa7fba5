package mutex

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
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

// endRequest reports the result of the request r to the limiter, and sets r to zero. It does nothing if r is already
// zero. Client.mu must be held.
func (c *Client) endRequest(r *limiter.Call, res ownership.Result) {
	if *r == (limiter.Call{}) {
		return
	}

	switch {
	case res.Kind == ownership.Granted, res.Kind == ownership.Unusable:
		c.endCall(*r, limiter.Granted)
	case res.Kind == ownership.Refused:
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
		c.limiterChanged()
	}
}

// limiterChanged must be called after each change to the limiter, with Client.mu held. It tells the cpuLimiters which
// queues are full. It also keeps a timer running for as long as tickets wait, because the calls in flight may never end
// and wake them.
func (c *Client) limiterChanged() {
	a := &c.limiter
	waiting := a.Waiting() > 0
	switch {
	case !waiting && a.probe == nil:
		return
	case !waiting:
		a.probe.Stop()
		a.probe = nil
	case a.probe == nil:
		a.probe = time.AfterFunc(limiter.Slack, func() {
			c.mu.Lock()
			defer c.mu.Unlock()

			c.wakeLimited()
			if a.probe != nil {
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

// limiterError returns an error if the limiter is the reason why the callers have no lock, and nil otherwise.
func (l *waitList) limiterError(now time.Time) error {
	a := &l.client.limiter
	responded := l.last != nil
	if !a.KeepsBack(now, &l.callers.Ticket, responded) {
		return nil
	}
	if !a.Stalls(now) {
		return errOverloaded
	}

	// No responses are arriving, so this is an outage. If the store has reported it, its own error says more.
	if errors.Is(l.last, ErrUnavailable) {
		return nil
	}
	return &store.UnavailableError{Op: "acquire", Err: errNoResponse}
}

// reportOverload emits the event for a rejected caller if err is an overload. It also logs a warning, at most once
// every warnEvery.
func (c *Client) reportOverload(name string, started time.Time, err error) {
	if !c.events.wants(evRefused) || !errors.Is(err, store.ErrOverloaded) {
		return
	}
	c.events.emit(evRefused, Event{Name: name, Waited: time.Since(started), Err: errOverloaded})

	now := time.Now().UnixNano()
	last := c.limiter.warned.Load()
	if time.Duration(now-last).Abs() < warnEvery {
		return
	}
	first := c.limiter.warned.CompareAndSwap(last, now) // of the callers that are rejected at this moment
	if first {
		c.events.warn("the store is overloaded, and callers are rejected")
	}
}
