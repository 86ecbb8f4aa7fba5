// Package callback runs the user's functions, such as hooks and loggers, where they cannot harm a lock.
//
// Such a function may block or panic. If a client called it directly, a slow logger could delay a renewal. So the
// client adds the call to a [Queue], which never blocks, and continues.
package callback

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
)

// Queue calls functions one at a time and in order, on a goroutine that exists only while the queue is not empty. A
// function that blocks delays the ones behind it. A function that panics, or that exits its goroutine as t.FailNow
// does, has no effect on the others. The zero value is ready to use.
type Queue struct {
	// Panicked is called after a function has panicked, before the next function runs. If it is nil, the panic is
	// logged.
	Panicked func(value any, stack []byte)

	mu      sync.Mutex
	waiting []func()
	idle    chan struct{} // closed when the last function has returned; nil while the queue is idle
}

// Add adds a function to the queue. It never blocks, and may be called with a mutex held.
func (q *Queue) Add(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.waiting = append(q.waiting, f)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.run()
	}
}

// Len returns how many functions are waiting.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// Wait waits until all functions have returned. If ctx is canceled first, it returns the context's cause.
func (q *Queue) Wait(ctx context.Context) error {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()

	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run calls functions until none is left. If one of them panics or exits the goroutine, run continues on a new
// goroutine.
func (q *Queue) run() {
	defer func() {
		if v := recover(); v != nil {
			q.report(v, debug.Stack())
		}

		q.mu.Lock()
		defer q.mu.Unlock()
		if len(q.waiting) > 0 { // A function has panicked or exited, or one was added after the loop had returned.
			go q.run()
			return
		}
		close(q.idle)
		q.idle = nil
	}()

	// Under load, other goroutines are about to add functions too. Let them run first, so that one goroutine serves many
	// functions instead of starting and exiting for each.
	runtime.Gosched()

	for {
		q.mu.Lock()
		if len(q.waiting) == 0 {
			q.mu.Unlock()
			return
		}
		f := q.waiting[0]
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		q.mu.Unlock()

		f()
	}
}

// report puts the report of a panic at the head of the queue.
func (q *Queue) report(value any, stack []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()

	f := func() { slog.Error("leasehold: a callback panicked", "err", fmt.Sprint(value), "stack", string(stack)) }
	if q.Panicked != nil {
		f = func() {
			defer func() { _ = recover() }() // Reporting a panic of Panicked itself would never end.
			q.Panicked(value, stack)
		}
	}
	q.waiting = append([]func(){f}, q.waiting...)
}
