package mutex

import (
	"context"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/mutex/internal/queue"
)

// waiter is one call of Lock.
type waiter struct {
	queue.Caller // what the queue's rules know about the call
	terms

	parent  context.Context // the parent of the guard's context
	carried []*Guard        // the guards that the caller's contexts carry
	started time.Time

	done   chan struct{} // closed by finish
	result result

	listed     bool // it is in a waitList; guarded by Client.mu
	background bool // it waits for a Set and carries a guard of that set, but is not canceled with a guard
}

// finish gives the waiter its result, and wakes it. It must not be called twice.
func (w *waiter) finish(r result) {
	w.result = r
	close(w.done)
}

// enqueue puts a caller in the queue of its name or its set.
func (c *Client) enqueue(name string, o options, w *waiter) (*waitList, error) {
	if o.set != nil {
		return o.set.enqueue(w)
	}
	return c.enqueueForName(name, w)
}

// newWaiter collects what the queue and the guard need from the caller's contexts. It runs on the caller's goroutine.
func (c *Client) newWaiter(ctx context.Context, o options, t timing) *waiter {
	w := &waiter{
		terms:   o.terms,
		carried: slices.Collect(guard.Carried(ctx)),
		started: time.Now(),
		done:    make(chan struct{}),
	}
	w.Caller = c.caller(ctx, w.started, o, t)

	parent := ctx
	if o.parent != nil {
		parent = o.parent
		w.carried = slices.AppendSeq(w.carried, guard.Carried(parent))
		w.ownParent = true
	} else if len(w.carried) > 0 {
		w.innermost = w.carried[0]
	}

	// Put a context of our own between the user's and the guard's. Creating or canceling a context calls methods of its
	// parent, and the guard is created and canceled on goroutines that must never run the user's code.
	if parent.Done() == nil {
		w.parent = context.WithoutCancel(parent)
	} else {
		w.parent, w.cancelParent = context.WithCancel(parent)
	}
	if w.trace != nil {
		w.trace.Context = w.parent
		w.parent = w.trace
	}

	if o.set != nil && o.set.hasAnyOf(w.carried) {
		w.background = !hasOuterLock(ctx) && !hasOuterLock(o.parent)
	}
	return w
}

// maxGrace is how long a Lock keeps waiting beyond WithWait for the response to a request that is in flight.
const maxGrace = queue.MaxGrace

// caller returns what package queue needs to know about a call of Lock: what the call asks for, and its deadlines.
func (c *Client) caller(ctx context.Context, now time.Time, o options, t timing) queue.Caller {
	caller := queue.Caller{Claim: queue.Claim{TTL: t.ttl, MinHold: o.minHold, Metadata: o.metadata}, Standby: o.standby}
	caller.Leaves, _ = ctx.Deadline() // the deadline of the wait
	caller.Ends = caller.Leaves       // the deadline of the work under the lock
	if o.parent != nil {
		caller.Ends, _ = o.parent.Deadline()
	}

	if c.replicas == nil {
		t.confirm = 0 // no time is needed for replicas to confirm the grant
	}
	caller.LimitWait(now, o.wait, t.callTimeout(), t.confirm)
	return caller
}
