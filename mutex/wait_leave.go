package mutex

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
)

// This file handles waits that end without a lock.

// leave removes a caller whose context was canceled, and returns the reason why it has no lock.
func (c *Client) leave(cpu *cpuLimiter, l *waitList, w *waiter) error {
	var why error
	cpu.run(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		why = l.remove(w)
	})
	if why != nil {
		return why
	}

	// The queue has removed the caller already, so a result is on the way.
	<-w.done
	r := w.result
	if r.err == nil { // the grant arrived just as the caller gave up
		c.tasks.start(func() { r.held.giveBack(r.guard) })
		return &store.UnavailableError{Op: "acquire", Err: errTooLate}
	}
	return r.err
}

// remove takes a caller out of the list, and returns the reason why it has no lock. It returns nil if the caller has
// left the list already, because its result is on the way.
func (l *waitList) remove(w *waiter) (why error) {
	if !w.listed {
		return nil
	}

	l.drop(&w.Caller)
	why = l.queue.why()
	l.queue.advance()
	return why
}

// refuse ends the waits of some callers with an error. It is called with Client.mu held.
func (l *waitList) refuse(err error, callers ...*queue.Caller) {
	for _, caller := range callers {
		w := l.drop(caller)
		w.finish(result{err: err})
	}
}

// refuseAll ends the wait of every caller with err.
func (l *waitList) refuseAll(err error) {
	for caller := l.callers.First(); caller != nil; caller = l.callers.First() {
		l.refuse(err, caller)
	}
}

// finalError returns the error for a caller whose wait has run out. limiterErr is as for [waitList.settle].
//
// A recheck is only an extra chance. If it fails or hangs, the caller gets the refusal that it would have got without it.
func (l *waitList) finalError(caller *queue.Caller, limiterErr error) error {
	if caller.Rechecked() {
		return cmp.Or(l.lastRefusal, l.queue.why())
	}
	return cmp.Or(limiterErr, l.queue.why())
}

// latestReason returns the reason why the store has not granted the lock. asked is when the first request since the last
// response was sent, or zero.
//
// The reason is normally the last response. But once the store has owed a response for longer than limit, a slow
// database is the more likely reason, so latestReason reports that instead. The exception is a last response that
// says that another database session blocked the request, because that session probably blocks the current one too.
func (l *waitList) latestReason(asked time.Time, limit time.Duration) error {
	if err := l.limiterError(time.Now()); err != nil {
		return err
	}

	storeIsSlow := isOverdue(asked, limit) && !isBusy(l.last)
	if l.last == nil || storeIsSlow {
		return &store.UnavailableError{Op: "acquire", Err: errNoResponse}
	}
	return l.last
}

// isOverdue reports whether the store has owed a response for at least limit. asked is as for [waitList.latestReason].
func isOverdue(asked time.Time, limit time.Duration) bool {
	return !asked.IsZero() && time.Since(asked) >= limit
}

// explain adds advice to the error of a request that has timed out. It returns other errors unchanged.
func (t timing) explain(err error) error {
	if !errors.Is(err, store.ErrLimit) {
		return err
	}
	return fmt.Errorf("%w; if the store is always this slow, use a longer TTL: with one of %v a grant must arrive within %v",
		err, t.ttl, t.trust()-t.renew)
}

var (
	errNoResponse = errors.New("no response yet")
	errTooLate    = errors.New("the lock was granted too late, and was released again")
)
