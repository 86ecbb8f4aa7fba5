package mutex

import (
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/tenure"
	"github.com/aaravsoft/leasehold/mutex/internal/gate"
	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
)

// This file has the ways in which a wait ends without a lock.

// leave removes a caller whose context has ended, and returns why it has no lock.
func (c *Client) leave(d *door, l *waitList, w *waiter) error {
	var why error
	d.pass(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		why = l.remove(w)
	})
	if why != nil {
		return why
	}
	r := <-w.result
	if r.err == nil { // the grant came at the same moment
		c.tasks.start(func() { r.held.giveBack(r.guard) })
		return &store.UnavailableError{Op: "acquire", Err: errTooLate}
	}
	return r.err
}

// remove takes a caller out, and returns why it has no lock. It returns nil if the caller has a result already.
func (l *waitList) remove(w *waiter) (why error) {
	if l.waiters[&w.Caller] != nil {
		l.drop(&w.Caller)
		why = l.queue.why()
		l.queue.advance()
	}
	return why
}

// refuse ends the waits of callers with an error. Called with Client.mu held.
func (l *waitList) refuse(err error, callers ...*queue.Caller) {
	for _, caller := range callers {
		l.drop(caller).result <- result{err: err}
	}
}

func (l *waitList) refuseAll(err error) {
	for caller := range l.waiters {
		l.refuse(err, caller)
	}
}

// cleanUp gives up an owner id, and deletes what it may have left. Then it calls done, with Client.mu held.
func (l *waitList) cleanUp(t *tenure.Tenure, within time.Duration, done func()) {
	c := l.client
	call := c.beginRelease()
	c.cleaner.GiveUp(t, c.releaseLimit(within))
	c.mu.Lock()
	defer c.mu.Unlock()
	done()
	l.queue.advance()
	c.endCall(call, gate.Untimed) // it may have had nothing to send
}

// lastAnswer returns why the store has not granted the lock. That is out of date if a request has been in flight since
// asked, for longer than limit. But after a lock timeout, the request probably waits for the same session again.
func (l *waitList) lastAnswer(asked time.Time, limit time.Duration) error {
	if err := l.keptBack(); err != nil {
		return err
	}
	if l.last == nil || !asked.IsZero() && time.Since(asked) >= limit && !isBusy(l.last) {
		return &store.UnavailableError{Op: "acquire", Err: errNoAnswer}
	}
	return l.last
}

// explain adds what to do if a request reached its own time limit.
func (t timing) explain(err error) error {
	if !errors.Is(err, store.ErrLimit) {
		return err
	}
	return fmt.Errorf("%w; if the store is always this slow, use a longer TTL: with one of %v a grant must arrive within %v",
		err, t.ttl, t.trust()-t.renew)
}

var (
	errNoAnswer = errors.New("no answer yet")
	errTooLate  = errors.New("the grant came too late, and was given back")
)
