package mutex

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/store"
)

// releaseListener subscribes to the store's release notifications for as long as any caller is waiting for another
// process. With notifications, waiters acquire a released lock sooner, and can poll less often. They never stop
// polling, so a lost notification only causes a delay. Client.mu guards all fields.
type releaseListener struct {
	store  store.Notifier         // nil if the store cannot report releases
	queues map[waitQueue]struct{} // the queues whose callers are waiting for another process
	stop   context.CancelFunc     // cancels the running Listen call; nil if there is none
	active bool                   // the store has confirmed that it is reporting releases

	failures int       // the number of consecutive failures of Listen
	retry    time.Time // when the backoff after the last failure ends
}

// listen registers q for release notifications, and starts the [releaseListener] unless it is running or in a backoff.
// Queues call listen again after later refusals, which is how a failed listener gets restarted. Client.mu must be held.
func (c *Client) listen(q waitQueue) {
	if c.listener.store == nil || c.closed {
		return
	}

	c.listener.queues[q] = struct{}{}
	if c.listener.stop != nil || time.Now().Before(c.listener.retry) {
		return
	}

	ctx, stop := context.WithCancel(context.Background())
	c.listener.stop = stop
	c.tasks.start(func() { c.runListener(ctx) })
}

// runListener is the goroutine of the [releaseListener]. If listening fails, runListener sets a backoff and returns.
// After the backoff, [Client.listen] may start a new goroutine.
func (c *Client) runListener(ctx context.Context) {
	c.listenOnce(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return // the listener was stopped, and its fields may already belong to a newer one
	}

	c.stopListening() // without notifications, the waiters poll more often
	c.listener.retry = time.Now().Add(backoff.Restarts.Delay(c.listener.failures))
	c.listener.failures++
}

// listenOnce listens until ctx is canceled or the store fails. It recovers from a panic, because a bug in a custom
// store must not crash the process.
func (c *Client) listenOnce(ctx context.Context) {
	defer func() {
		v := recover()
		if v != nil && c.cfg.Logger != nil {
			stack := string(debug.Stack())
			c.events.call(func() {
				c.cfg.Logger.Error("leasehold: the store panicked", "err", fmt.Sprint(v), "stack", stack)
			})
		}
	}()

	_ = c.listener.store.Listen(ctx, func(name string) { c.freed(ctx, name) })
}

// unlisten removes q, and stops the listener if q was the last queue. An idle client therefore has no goroutine, and a
// test in a synctest bubble can finish without calling Close. The caller must hold mu.
func (c *Client) unlisten(q waitQueue) {
	delete(c.listener.queues, q)
	if len(c.listener.queues) == 0 {
		c.stopListening()
	}
}

// stopListening cancels the running Listen call, if there is one. The caller must hold mu.
func (c *Client) stopListening() {
	if c.listener.stop != nil {
		c.listener.stop()
		c.listener.stop = nil
		c.listener.active = false
	}
}

// freed is the callback through which the store reports that a name may have become free. The store passes an empty
// name when it has started listening, because any name may have been released before that.
func (c *Client) freed(ctx context.Context, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return
	}

	if name != "" {
		if q := c.queues[name]; q != nil {
			q.freed(name)
		}
		for _, q := range c.sets {
			q.freed(name)
		}
		return
	}

	c.listener.active = true
	c.listener.failures = 0
	for q := range c.listener.queues {
		q.freed(name)
	}
}

// freed tells the rules that another process may have released the name. If this process is next in line, the queue
// retries now instead of at its next poll.
func (q *nameQueue) freed(string) {
	q.rules.ReleasedElsewhere(time.Now())
	q.advance()
}
