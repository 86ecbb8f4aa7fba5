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
	probe *time.Timer // calls wakeLimited periodically while requests wait in the limiter; otherwise nil
}

// endRequest reports the result of a request to the concurrency limiter. It then sets *request to zero, so that a
// second call for the same request does nothing. Client.mu must be held.
func (c *Client) endRequest(request *limiter.Call, res ownership.Result) {
	if *request == (limiter.Call{}) {
		return
	}

	switch {
	case res.Kind == ownership.Granted, res.Kind == ownership.Unusable:
		c.endCall(*request, limiter.Granted)
	case res.Kind == ownership.Refused:
		c.endCall(*request, limiter.Refused)
	case errors.Is(res.Err, context.Canceled), errors.Is(res.Err, store.ErrLimit):
		c.endCall(*request, limiter.Abandoned)
	default:
		c.endCall(*request, limiter.Untimed)
	}
	*request = limiter.Call{}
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

// wakeLimited wakes as many waiting requests as the concurrency limit allows. Client.mu must be held.
func (c *Client) wakeLimited() {
	if c.limiter.Waiting() > 0 {
		c.limiter.Open(time.Now())
		c.limiterChanged()
	}
}

// limiterChanged must be called after each change to the concurrency limiter, with Client.mu held. It tells each
// [cpuLimiter] whether its queue in the concurrency limiter is full.
//
// It also keeps a timer running while requests wait in the limiter. A waiting request is normally woken when a call to
// the store ends, but those calls may hang.
func (c *Client) limiterChanged() {
	admission := &c.limiter
	waiting := admission.Waiting() > 0
	switch {
	case !waiting && admission.probe == nil:
		return
	case !waiting:
		admission.probe.Stop()
		admission.probe = nil
	case admission.probe == nil:
		admission.probe = time.AfterFunc(limiter.Slack, func() {
			c.mu.Lock()
			defer c.mu.Unlock()

			c.wakeLimited()
			if admission.probe != nil {
				admission.probe.Reset(limiter.Slack)
			}
		})
	}

	now := time.Now()
	for i := range admission.cpu {
		admission.cpu[i].full.Store(admission.Full(now, i))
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

// limiterError returns an error if the callers have no lock because the concurrency limiter holds their request back.
// It returns nil if the limiter is not the reason, or if the store has already reported the outage behind the delay.
func (l *waitList) limiterError(now time.Time) error {
	admission := &l.client.limiter
	responded := l.last != nil
	if !admission.KeepsBack(now, &l.callers.Ticket, responded) {
		return nil
	}
	if !admission.Stalls(now) {
		return errOverloaded
	}

	// No responses are arriving, so this is an outage. An error from the store describes the outage better.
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
	lastWarned := c.limiter.warned.Load()
	if time.Duration(now-lastWarned).Abs() < warnEvery {
		return
	}
	first := c.limiter.warned.CompareAndSwap(lastWarned, now) // of several concurrent callers, only one logs
	if first {
		c.events.warn("the store is overloaded, and callers are rejected")
	}
}
