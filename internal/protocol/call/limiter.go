package call

import (
	"cmp"
	"container/list"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
)

// MaxHung is the number of hung calls of one kind at which new calls of that kind have to wait.
const MaxHung = 16

// While too many calls are hung, one extra call may start after MinRelief. This delay doubles each time, up to MaxRelief,
// until the store responds to a call in time.
const (
	MinRelief = 5 * time.Second
	MaxRelief = time.Minute
)

// hungCallLimiter makes new calls of one kind wait while too many are hung. The zero value is ready to use.
type hungCallLimiter struct {
	backoff backoff.Policy // the delay between extra calls; the zero value means MinRelief to MaxRelief

	mu      sync.Mutex
	running int         // calls whose callers are waiting for the result
	hung    int         // calls whose callers have stopped waiting
	extra   int         // calls that may start although the limiter is full
	relief  time.Time   // when the next extra call is allowed
	reliefs int         // how many extra calls were allowed since the last response
	waiting list.List   // of delayedCall, in order of arrival
	timer   *time.Timer // fires at relief; runs only while calls are waiting
}

// delayedCall is a [Call] of any type that waits in the limiter.
type delayedCall interface{ begin() }

func (l *hungCallLimiter) delay(n int) time.Duration {
	return cmp.Or(l.backoff, backoff.Policy{Min: MinRelief, Max: MaxRelief}).Delay(n)
}

// full reports whether a new call has to wait. As soon as one call is hung, the running calls count toward the limit
// too. Otherwise all waiting calls would start together when a single hung call returns.
func (l *hungCallLimiter) full() bool {
	return l.hung > 0 && l.hung+l.running >= MaxHung
}

// enter returns nil if the call may begin now. Otherwise it queues the call, begins it later on a new goroutine, and
// returns its place in the queue.
func (l *hungCallLimiter) enter(call delayedCall) *list.Element {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.waiting.Len() == 0 && !l.full() {
		l.running++
		return nil
	}

	turn := l.waiting.PushBack(call)
	l.admit()
	return turn
}

// remove takes a call out of the queue, and reports whether it was still waiting there. turn may be nil.
func (l *hungCallLimiter) remove(turn *list.Element) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	before := l.waiting.Len()
	if turn != nil {
		l.waiting.Remove(turn) // does nothing if admit has removed it already
	}
	removed := l.waiting.Len() < before
	l.admit()
	return removed
}

// change adjusts the numbers of running and hung calls, and begins the waiting calls for which there is now room.
func (l *hungCallLimiter) change(running, hung int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	responded := running < 0 && hung == 0
	recovering := responded && l.hung > 0
	firstHung := l.hung == 0 && hung > 0
	if recovering || firstHung {
		l.relief = time.Now().Add(l.delay(0))
		l.reliefs = 0
	}

	l.running += running
	l.hung += hung
	switch {
	case l.hung == 0:
		l.extra = 0
	case responded && l.full():
		l.extra++ // the store responds again, so the next call may start at once
	}

	l.admit()
}

// admit begins the waiting calls that may start, and sets the timer for the others. It is called with mu held.
func (l *hungCallLimiter) admit() {
	for l.waiting.Len() > 0 && l.makeRoom() {
		l.running++
		next := l.waiting.Remove(l.waiting.Front()).(delayedCall)
		go next.begin()
	}

	switch {
	case l.waiting.Len() > 0 && l.timer == nil:
		l.timer = time.AfterFunc(time.Until(l.relief), func() { l.change(0, 0) })
	case l.waiting.Len() > 0:
		l.timer.Reset(time.Until(l.relief))
	case l.timer != nil:
		l.timer.Stop()
		l.timer = nil
	}
}

// makeRoom reports whether one more call may start. If the limiter is full, that uses up an extra call. It is called
// with mu held.
func (l *hungCallLimiter) makeRoom() bool {
	if !l.full() {
		return true
	}

	if !time.Now().Before(l.relief) {
		l.extra++
		l.reliefs++
		l.relief = time.Now().Add(l.delay(l.reliefs))
	}

	if l.extra == 0 {
		return false
	}
	l.extra--
	return true
}
