package call

import (
	"context"
	"time"
)

// waiter is the [Receiver] of a caller that blocks until the call is done.
type waiter[T any] struct {
	value T
	err   error
	done  chan struct{}  // closed when value and err are set
	late  func(T, error) // may be nil
}

func (w *waiter[T]) Done(value T, err error) {
	w.value = value
	w.err = err
	close(w.done)
}

func (w *waiter[T]) Late(value T, err error) {
	if w.late != nil {
		w.late(value, err)
	}
}

// wait starts the call and returns its result. If the error is [ErrHung], the store's result goes to late.
func (c *Call[T]) wait(ctx context.Context, timeout time.Duration, late func(T, error)) (none T, _ error) {
	if ctx.Err() != nil {
		return none, notSent(c.op, ContextError(ctx))
	}

	w := &waiter[T]{done: make(chan struct{}), late: late}
	c.receiver = w
	c.setTimeout(ctx, timeout)
	if ctx != context.Background() {
		// The methods of this context may be the user's code. Create and cancel the store's context here, so that they do
		// not run on a goroutine on which other callers depend.
		c.Context()
		defer c.cancel()
	}

	c.start()
	select {
	case <-w.done:
	case <-ctx.Done():
		c.leave(ContextError(ctx))
		<-w.done
	}
	return w.value, w.err
}

// run makes a call that has no claims, on a goroutine of its own, and waits for it. A late result is dropped.
func run[T any](
	ctx context.Context, limiter *hungCallLimiter, op string, timeout time.Duration, f func(context.Context) (T, error),
) (T, error) {
	c := &Call[T]{op: op, limiter: limiter, send: func(c *Call[T]) { c.Run(f) }}
	return c.wait(ctx, timeout, nil)
}
