package call

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Call is one call to a store, with a result of type T. The store must end it exactly once, with [Call.Succeed],
// [Call.Fail], [Call.Go] or [Call.Run].
type Call[T any] struct {
	// Claims are the arguments of an Acquire, a Renew or a Release.
	Claims []store.Claim

	op       string // names the operation in errors
	limiter  *hungCallLimiter
	send     func(*Call[T])               // hands the call to the store without blocking, like the functions of a [Starter]
	check    func(*Call[T], T) (T, error) // looks for bugs of the store in a successful result; may be nil
	receiver Receiver[T]

	// These are set by setTimeout, and constant afterward.
	parent   context.Context // the caller's context
	timeout  time.Duration
	deadline time.Time // the deadline of the store's context

	canceled atomic.Bool // the store's context is canceled, or would be if it existed; written with mu held

	mu        sync.Mutex
	state     callState
	giveUp    time.Time          // when the caller stops waiting, and the call becomes hung
	left      error              // why the caller left before the timeout, if it did
	timer     *time.Timer        // calls expire at the deadline, and again at giveUp
	turn      *list.Element      // the call's place in the limiter, if it had to wait there
	ctx       context.Context    // for the store; nil until the store asks for it
	cancel    context.CancelFunc // cancels ctx
	observers []Observer
	withdraw  func() // see OnCancel
}

type callState uint8

const (
	running callState = iota // the caller waits for the result
	hung                     // the caller has stopped waiting, so the result will be late
	ended                    // the result was delivered, or the call was never sent
)

// Receiver gets the outcome of a call.
type Receiver[T any] interface {
	// Done is called exactly once, by the call's timeout at the latest. It must not block, because the same goroutine
	// may have to complete many other calls.
	Done(T, error)

	// Late gets the store's result if Done got [ErrHung]. It runs on a goroutine of its own, possibly before Done.
	Late(T, error)
}

// start sends the call, unless too many calls of its kind are hung. The receiver of an Acquire never runs on this
// goroutine, so the caller may hold a mutex that the receiver needs.
func (c *Call[T]) start() {
	c.mu.Lock()
	c.timer = time.AfterFunc(time.Until(c.deadline), c.expire)
	c.turn = c.limiter.enter(c)
	admitted := c.turn == nil
	c.mu.Unlock()

	if admitted {
		c.send(c)
	}
}

// begin implements [delayedCall].
func (c *Call[T]) begin() { c.send(c) }

// setTimeout prepares the call for start. The store's context is canceled a little before the timeout. That gives a
// store which honors its context the time to return, and only the store knows whether the statement was sent.
func (c *Call[T]) setTimeout(parent context.Context, timeout time.Duration) {
	c.parent = parent
	c.timeout = timeout
	c.giveUp = time.Now().Add(timeout)
	c.deadline = c.giveUp.Add(-timeout / 10)
}

// Context returns the context for the store. It is created on demand, because only the first call of a batched
// statement needs one.
func (c *Call[T]) Context() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.ctx == nil {
		c.ctx, c.cancel = context.WithDeadlineCause(c.parent, c.deadline, timeoutError(c.timeout))
		if c.left != nil {
			c.cancel()
		}
	}
	return c.ctx
}

// Canceled reports whether it is too late to send the call. Unlike the methods of a context, it runs no code of the
// user.
func (c *Call[T]) Canceled() bool { return c.canceled.Load() }

// OnCancel arranges for withdraw to be called if the call is canceled before it has a result. withdraw should end a
// call that is still queued. If the call is canceled already, withdraw runs at once.
func (c *Call[T]) OnCancel(withdraw func()) {
	c.mu.Lock()
	c.withdraw = withdraw
	canceled := c.Canceled()
	c.mu.Unlock()

	if canceled {
		withdraw()
	}
}

// Cancel tells the call that its caller no longer needs the result. Like start, it never calls the receiver itself.
func (c *Call[T]) Cancel() { c.leave(context.Canceled) }

// gracePeriod is how long the caller still waits after it has canceled a call. A store that honors its context uses this
// time to report whether the statement was sent.
const gracePeriod = 25 * time.Millisecond

// leave cancels the call because its caller's context is done.
func (c *Call[T]) leave(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.state != running || c.left != nil {
		return
	}

	c.left = why
	c.canceled.Store(true)
	c.cancelOwnContext()
	c.giveUp = time.Now().Add(min(time.Until(c.giveUp), gracePeriod, c.timeout/10))
	c.timer.Reset(0)
}

// expire is the timer's function. It runs when the call is canceled, and again when the caller stops waiting.
func (c *Call[T]) expire() {
	c.mu.Lock()
	if c.state != running {
		c.mu.Unlock()
		return
	}
	c.canceled.Store(true)
	observers := c.observers
	withdraw := c.withdraw
	c.mu.Unlock()

	why := c.whyCanceled()
	for _, o := range observers {
		o.Observe(context.Canceled, why)
	}
	if withdraw != nil {
		withdraw()
	}

	if err := c.stopWaiting(why); err != nil {
		var none T
		c.receiver.Done(none, err)
	}
}

// stopWaiting returns the error for the caller of a canceled call, or nil if the store's result may still come in time.
func (c *Call[T]) stopWaiting(why error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state != running {
		return nil
	}

	remaining := time.Until(c.giveUp)
	wasQueued := c.limiter.remove(c.turn)
	if wasQueued {
		c.state = ended
		c.release()
		return notSent(c.op, fmt.Errorf("%w: %w", errTooManyHung, why))
	}
	if remaining > 0 {
		c.timer.Reset(remaining)
		return nil
	}

	c.state = hung
	// The context's timer may be late on a busy machine, and the store must not send the call after its cleanup.
	c.cancelOwnContext()
	c.limiter.change(-1, +1)
	return outcomeUnknown(c.op, hungError{why})
}

// whyCanceled returns why the call is canceled, or nil if it is not. If both apply, the caller's reason takes
// precedence over the timeout.
func (c *Call[T]) whyCanceled() error {
	c.mu.Lock()
	left := c.left
	c.mu.Unlock()

	switch {
	case left != nil:
		return left
	case c.parent.Err() != nil: // the caller has not noticed it yet
		return ContextError(c.parent)
	case !time.Now().Before(c.deadline):
		return timeoutError(c.timeout)
	}
	return nil
}

// Succeed ends the call with a result of the store. It does not block. It calls the receiver, so a [Starter] must complete
// an Acquire on another goroutine than the one that started it. A release may complete on that goroutine, because its
// receiver only wakes the caller.
func (c *Call[T]) Succeed(value T) { c.deliver(c.examine(value, nil)) }

// Fail ends the call with an error. It does so on a new goroutine, because examining an error calls methods of the caller's
// context, which may be the user's code.
func (c *Call[T]) Fail(err error) {
	c.Go(func(context.Context) (none T, _ error) { return none, err })
}

// Go ends the call with the result of f, which runs on a new goroutine and may block or panic.
func (c *Call[T]) Go(f func(context.Context) (T, error)) {
	go func() {
		var value T
		var err error
		returned := false
		defer func() { // runs even if the store panics or calls runtime.Goexit
			if !returned {
				value, err = c.examine(value, Aborted(c.op, recover()))
			}
			c.deliver(value, err)
		}()

		value, err = c.examine(f(c.Context()))
		returned = true
	}()
}

// Run is like [Call.Go], for a call that has not sent anything yet. It skips f if the call is canceled by the time the
// goroutine runs, which happens on a busy machine.
func (c *Call[T]) Run(f func(context.Context) (T, error)) {
	c.Go(func(ctx context.Context) (none T, _ error) {
		if err := ctx.Err(); err != nil {
			return none, notSent(c.op, err)
		}
		return f(ctx)
	})
}

// examine shows the store's result to the observers, and returns it in the form that callers can rely on.
func (c *Call[T]) examine(value T, err error) (T, error) {
	var canceled error
	if err != nil {
		canceled = c.whyCanceled()
	}

	c.mu.Lock()
	observers := c.observers
	c.mu.Unlock()
	for _, o := range observers {
		o.Observe(err, canceled)
	}

	switch {
	case err != nil:
		return value, translate(c.op, err, canceled)
	case c.check != nil:
		return c.check(c, value)
	}
	return value, nil
}

// deliver gives the result to the receiver, either in time or late, but never both.
func (c *Call[T]) deliver(value T, err error) {
	c.mu.Lock()
	late := c.state == hung
	c.state = ended
	c.release()
	c.mu.Unlock()

	if late {
		c.limiter.change(0, -1) // first, because the receiver may make another call
		go c.receiver.Late(value, err)
		return
	}
	c.limiter.change(-1, 0)
	c.receiver.Done(value, err)
}

// release frees the timers of a call that has ended. It is called with mu held.
func (c *Call[T]) release() {
	c.timer.Stop()
	c.cancelOwnContext()
}

// cancelOwnContext cancels the store's context, unless that derives from a context of the caller. Canceling a context calls
// methods of its parent, which may be the user's code, so in that case [Call.wait] does it. It is called with mu held.
func (c *Call[T]) cancelOwnContext() {
	if c.cancel != nil && c.parent == context.Background() {
		c.cancel()
	}
}

// Observer learns how a call went. The circuit breaker is an example.
type Observer interface {
	// Observe gets the store's own error, and the reason why the call is canceled, if it is. If the call is canceled
	// before the store responds, Observe also runs at that moment, with a context's error as err. So it may run several
	// times, and concurrently.
	Observe(err, canceled error)
}

// AddObserver adds an observer. Call it before the call is handed to the store.
func (c *Call[T]) AddObserver(o Observer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observers = append(c.observers, o)
}
