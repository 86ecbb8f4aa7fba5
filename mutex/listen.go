package mutex

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/store"
)

// releaseListener makes the store report released names while callers wait for one, if the store can (rule S19 of package store).
// Waiting is then shorter and costs less, but nothing depends on it. Client.mu guards its fields.
type releaseListener struct {
	store  store.Notifier         // nil: the store cannot report releases
	queues map[waitQueue]struct{} // with callers that wait for another process
	stop   context.CancelFunc     // nil: not listening
	active bool                   // the store reports releases now; it rarely misses one

	failures int       // of Listen, in a row
	retry    time.Time // when the pause after the last failure is over
}

// listen starts listening for q, unless it is on already. It is called with mu held, each time that the store refuses
// the name to waiting callers; so it also starts again after a failure.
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

func (c *Client) runListener(ctx context.Context) {
	c.listenOnce(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return // a newer call may be listening by now
	}
	c.stopListening() // waiters ask more often now
	c.listener.retry = time.Now().Add(backoff.Restarts.Delay(c.listener.failures))
	c.listener.failures++
}

// listenOnce listens until ctx ends or the store fails. A bug of the store must not end the process.
func (c *Client) listenOnce(ctx context.Context) {
	defer func() {
		if v := recover(); v != nil && c.cfg.Logger != nil {
			stack := string(debug.Stack())
			c.events.call(func() { c.cfg.Logger.Error("leasehold: the store panicked", "err", fmt.Sprint(v), "stack", stack) })
		}
	}()
	_ = c.listener.store.Listen(ctx, func(name string) { c.freed(ctx, name) })
}

// unlisten stops listening if q was the last queue with callers. So there is no goroutine when no caller waits, and a
// test in a testing/synctest bubble can end without Close. Called with mu held.
func (c *Client) unlisten(q waitQueue) {
	delete(c.listener.queues, q)
	if len(c.listener.queues) == 0 {
		c.stopListening()
	}
}

// stopListening stops the call of Listen. Called with mu held.
func (c *Client) stopListening() {
	if c.listener.stop != nil {
		c.listener.stop()
		c.listener.stop, c.listener.active = nil, false
	}
}

// freed reports that a name may be free; "" means any name. The store calls it.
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
	c.listener.active, c.listener.failures = true, 0
	for q := range c.listener.queues {
		q.freed(name)
	}
}

func (q *nameQueue) freed(string) {
	q.rules.ReleasedElsewhere(time.Now())
	q.advance()
}
