package guard

import (
	"context"
	"time"
)

// newContext returns a child of lockCtx that also has the values, the deadline and the cancellation of callerCtx. It sets
// the functions with which j cancels that context and frees its resources.
func (j *joined) newContext(lockCtx, callerCtx context.Context) *joinedContext {
	inner, end := context.WithCancelCause(lockCtx)
	j.end = end
	j.stopTimer = func() {}

	// Add a deadline only if it is earlier than the lock's own. A second timer for the same deadline could fire first.
	// The nested call would then stop while the outer context is still live, and the outer call would record a success.
	lockDeadline, lockHasDeadline := lockCtx.Deadline()
	deadline, hasDeadline := callerCtx.Deadline()
	lockLastsLonger := !lockHasDeadline || deadline.Before(lockDeadline)
	if hasDeadline && lockLastsLonger {
		inner, j.stopTimer = context.WithDeadline(inner, deadline)
	}

	// Watch a child of callerCtx. The application may have implemented callerCtx itself, whereas reading the child's
	// error and cause runs none of the application's code.
	watched, cancelWatched := context.WithCancel(callerCtx)
	follow := func() {
		if watched.Err() == nil {
			return
		}
		if hasDeadline && !time.Now().Before(deadline) {
			// inner has the same deadline or an earlier one, so it is about to report DeadlineExceeded. After a call of
			// end, it would report Canceled instead.
			return
		}
		end(context.Cause(watched))
	}

	stop := context.AfterFunc(watched, follow)
	j.unwatch = func() {
		stop()
		cancelWatched()
	}
	follow() // callerCtx may be canceled already

	return &joinedContext{Context: inner, caller: callerCtx, addsValues: j.addsValues, follow: follow}
}

// joinedContext is the context of a guard from [Guard.Join]. It looks up values in the caller's context first.
//
// context.AfterFunc passes the caller's cancellation on from another goroutine, and so with a delay. Err and Done
// therefore check the caller's context themselves, so that the guard never looks live after the caller's cancel
// function has returned.
type joinedContext struct {
	context.Context
	caller     context.Context
	addsValues bool   // Context may have values that the caller's context lacks
	follow     func() // cancels Context if the caller's context is canceled
}

func (c *joinedContext) Err() error {
	c.follow()
	return c.Context.Err()
}

func (c *joinedContext) Done() <-chan struct{} {
	c.follow()
	return c.Context.Done()
}

func (c *joinedContext) Value(key any) any {
	if isCancelKey(key) {
		return c.Context.Value(key) // otherwise the children of c would be canceled late, by a goroutine
	}

	// Both contexts normally lead through the previous join. Searching both of them every time would double the cost of a
	// lookup with each level of nesting.
	value := c.caller.Value(key)
	if value != nil || !c.addsValues {
		return value
	}
	return c.Context.Value(key)
}

// cancelable has no values, except the one by which package context finds the parent of a new context.
var cancelable, _ = context.WithCancel(context.Background())

// isCancelKey reports whether key is the unexported key of that value.
func isCancelKey(key any) bool { return cancelable.Value(key) != nil }

// hasValuesOf reports whether a lookup in ctx also covers the values of the guard's context. That is the case if ctx derives
// from a guard with the same values, or from a join of such a guard.
func hasValuesOf(ctx context.Context, g *Guard) bool {
	for ancestor := range ancestors(ctx) {
		if ancestor.valuesFrom == g.valuesFrom {
			return true
		}
		if j := ancestor.joined; j != nil && j.source.valuesFrom == g.valuesFrom {
			return true
		}
	}
	return false
}
