package batch

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Queue combines requests of type R into statements, and gives each caller its response of type A. Set the exported
// fields before the first call.
type Queue[R, A any] struct {
	// Op names the operation in errors.
	Op string

	// Send gets a connection, calls take, and sends one statement for the requests that take returns. Those are the
	// sender's own request and then the others, at most [store.MaxBatch] in all. Further calls of take return the same
	// requests. Send returns one response for each request, in order, or one error for all of them. An error before the
	// first call of take concerns only the sender.
	//
	// ctx is the sender's context. Canceling it must not cancel a statement that was sent, because other callers wait
	// for that statement.
	//
	// One request must not delay or fail the others. So the statement skips locked rows. If the server rejects it for a
	// reason that may lie in a single request, the responses tell each caller to try again alone.
	Send func(ctx context.Context, take func() []R) ([]A, error)

	// Key returns the row that a request is about. Requests with equal keys are never in the same statement. If Key is
	// nil, any requests may be.
	Key func(R) string

	// Slots is the number of statements that may be in flight while none is overdue. It must be at least 1.
	Slots int

	// Overdue is the minimum time after which a statement without a response lets another one start, because its
	// connection may be dead. On a slow server this time grows, up to twentyfold. Zero means never.
	Overdue time.Duration

	mu      sync.Mutex
	waiting list.List      // of *entry, in order of arrival
	senders []*entry[R, A] // in order of their start
	latest  time.Duration  // how long the latest successful statement took
	carried int            // how many requests that statement carried
	resume  time.Time      // no statement starts before then; zero unless BackOff was called
	timer   *time.Timer    // runs only while requests are waiting
}

// Call is what a queue needs to know about a call from the store's starter.
type Call interface {
	Context() context.Context
	Canceled() bool
	OnCancel(withdraw func())
}

// entry is one request in a queue.
type entry[R, A any] struct {
	request R
	done    func(A, error) // gets the outcome, exactly once

	call    Call     // set by Start
	blocked *blocked // set by Do

	// Queue.mu guards these fields.
	element *list.Element // nil once the request has left Queue.waiting
	started time.Time     // when it became a sender; zero if it never did
	yields  bool          // it became a sender under load: it had to wait, or the latest statement carried several requests
	taken   int           // the number of requests in its statement; zero until it has a connection
}

// blocked is a caller of Do.
type blocked struct {
	canceled <-chan struct{} // the Done channel of its context
	wake     chan struct{}   // closed when the caller has become a sender, or when another sender has its outcome
}

// canceled reports whether the caller is about to leave. It runs no code of the user, such as a context's Err method.
func (e *entry[R, A]) canceled() bool {
	if e.call != nil {
		return e.call.Canceled()
	}
	select {
	case <-e.blocked.canceled:
		return true
	default:
		return false
	}
}

// Do returns the response to a request. If the caller becomes a sender, the statement is sent on its own goroutine.
//
// If ctx is canceled before a sender has taken the request, it is never sent, and the error says so. After that, Do waits
// for the response whatever happens to ctx. So no request is sent after its Do has returned, and a release that follows
// cannot overtake it in the queue.
func (q *Queue[R, A]) Do(ctx context.Context, request R) (response A, err error) {
	e := &entry[R, A]{request: request, blocked: &blocked{canceled: ctx.Done(), wake: make(chan struct{})}}
	e.done = func(a A, failure error) {
		response = a
		err = failure
	}

	q.add(e)
	select {
	case <-e.blocked.wake:
	case <-e.blocked.canceled:
		if q.leave(e) {
			return response, &store.UnavailableError{Op: q.Op, Err: fmt.Errorf("%w: %w", ctx.Err(), errQueued)}
		}
		<-e.blocked.wake
	}

	if e.started.IsZero() { // another sender has carried the request
		return response, withContextError(err, ctx.Err())
	}
	q.send(ctx, e)
	return response, err
}

// Start is like [Queue.Do], but returns at once, and calls done with the outcome. One goroutine calls done for all
// requests of a statement, so done must not block. A response always arrives on another goroutine than the caller's. An
// error may arrive before Start returns.
func (q *Queue[R, A]) Start(c Call, request R, done func(A, error)) {
	e := &entry[R, A]{request: request, call: c, done: done}
	q.add(e)
	c.OnCancel(func() {
		if q.leave(e) {
			var none A
			e.done(none, &store.UnavailableError{Op: q.Op, Err: errQueued})
		}
	})
}

// BackOff is called by Send if it could not connect. It gives Send's error to the waiting requests too, and delays the
// next statement. Otherwise each request would try a login of its own, and the releases of a thousand locks, which no
// circuit breaker stops, would flood a server that is trying to start.
func (q *Queue[R, A]) BackOff(take func() []R) {
	q.mu.Lock()
	q.resume = time.Now().Add(loginPause)
	q.mu.Unlock()

	take()
}

// Len returns the number of requests that are waiting or have become senders. Tests use it to tell when callers have queued.
func (q *Queue[R, A]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting.Len() + len(q.senders)
}

var errQueued = errors.New("not sent, because earlier calls waited for the database")

// add queues a request.
func (q *Queue[R, A]) add(e *entry[R, A]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e.element = q.waiting.PushBack(e)
	q.admit(e)
}

// leave removes a request, and reports whether it was still waiting.
func (q *Queue[R, A]) leave(e *entry[R, A]) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if e.element == nil {
		return false
	}
	q.remove(e)
	q.admit(nil)
	return true
}

func (q *Queue[R, A]) remove(e *entry[R, A]) {
	q.waiting.Remove(e.element)
	e.element = nil
}

// admit turns waiting requests into senders while there is room. arrived is the request that has just been added, if any.
// It is called with mu held.
func (q *Queue[R, A]) admit(arrived *entry[R, A]) {
	for q.waiting.Len() > 0 {
		if !q.resume.IsZero() && time.Now().Before(q.resume) {
			q.admitAfter(time.Until(q.resume))
			return
		}
		if !q.hasRoom() {
			if q.Overdue == 0 {
				return
			}
			if wait := time.Until(q.overdue()); wait > 0 {
				q.admitAfter(wait)
				return
			}
		}

		e := q.waiting.Front().Value.(*entry[R, A])
		q.remove(e)
		e.started = time.Now()
		e.yields = e != arrived || q.carried > 1
		q.senders = append(q.senders, e)

		if e.blocked != nil {
			close(e.blocked.wake)
		} else {
			go func() { q.send(e.call.Context(), e) }()
		}
	}

	if q.timer != nil {
		q.timer.Stop()
	}
}

// hasRoom reports whether another statement should start beside those in flight. It must be at least half as large as
// the newest one, and as the latest that has returned, because a statement costs as much as many requests, and small
// statements would take the server's time away from large ones.
//
// On PostgreSQL, a statement costs as much as 30 to 40 more rows in it. The callers of one batch come back one by one,
// so the first two would otherwise take both slots with one row each. Allowing only one statement in flight would save
// more CPU time, but would lower the throughput.
func (q *Queue[R, A]) hasRoom() bool {
	if len(q.senders) == 0 {
		return true
	}

	newest := q.senders[len(q.senders)-1].taken
	slotFree := len(q.senders) < q.Slots
	newestHasConnection := newest > 0
	largeEnough := q.waiting.Len() >= max(newest, q.carried)/2
	return slotFree && newestHasConnection && largeEnough
}

// overdue returns the moment at which even the newest statement in flight has taken too long. Each statement beyond
// Slots doubles the allowed time, so that a slow server does not get a storm of new connections.
func (q *Queue[R, A]) overdue() time.Time {
	beyondSlots := max(len(q.senders)-q.Slots, 0)
	allowed := max(q.Overdue, 4*q.latest) << min(beyondSlots, 5)
	newest := q.senders[len(q.senders)-1]
	return newest.started.Add(min(allowed, 20*q.Overdue))
}

func (q *Queue[R, A]) admitAfter(wait time.Duration) {
	if q.timer != nil {
		q.timer.Reset(wait)
		return
	}
	q.timer = time.AfterFunc(wait, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.admit(nil)
	})
}
