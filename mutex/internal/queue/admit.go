package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
)

// This file decides how long callers wait, and passes their requests through the concurrency limiter.

// MaxGrace is how long a caller keeps waiting for a response after its WithWait has run out.
const MaxGrace = time.Second

// LimitWait sets Until and Grace for a caller that waits at most wait for other holders. A negative wait means no
// limit. attempt is the timeout of a store call, and confirm is the timeout of the replica check, or zero.
//
// TryLock has a wait of zero. Its grace period covers a whole attempt and the replica check, because only then is it
// known whether the name is held or the store is unavailable.
func (c *Caller) LimitWait(now time.Time, wait, attempt, confirm time.Duration) {
	if wait < 0 {
		return
	}

	c.Until = now.Add(wait)
	c.Grace = min(attempt, MaxGrace)
	if wait == 0 {
		c.Grace = max(attempt, confirm+c.Grace)
	}
}

// Deadline returns when the caller stops waiting for a response, or the zero time if it never does.
func (c *Caller) Deadline() time.Time { return firstDue(firstDue(c.Leaves, c.Ends), c.graceEnds()) }

// graceEnds returns the end of the caller's grace period, or the zero time if the caller has no Until.
func (c *Caller) graceEnds() time.Time {
	if c.Until.IsZero() {
		return time.Time{}
	}
	return c.Until.Add(c.Grace)
}

// admit reports whether the limiter lets a request be sent now. One request serves all callers, so the limiter is told
// about both the latest and the earliest deadline. See [limiter.Need] for urgent. At least one caller must be waiting.
func (l *Callers) admit(now time.Time, urgent bool) bool {
	if l.Limiter == nil {
		return true
	}

	patient := limiter.Need{Urgent: true}
	hasty := limiter.Need{Urgent: true}
	if !urgent {
		all := l.all.summary()
		newest := l.nth(all.callers - 1)
		patient = limiter.Need{Since: newest.joined, Deadline: all.lastDeadline()}
		first, _ := l.all.search(func(s summary) bool { return s.soonest.Equal(all.soonest) })
		hasty = limiter.Need{Since: first.joined, Deadline: all.soonest}
	}

	admitted := l.Limiter.Admit(now, &l.Ticket, patient, hasty)
	l.limited = !admitted
	return admitted
}

// leaveLimiter gives up the position in the limiter's queue, unless this call of Next still has a request waiting there.
func (l *Callers) leaveLimiter() {
	if l.Limiter != nil && !l.limited {
		l.Limiter.Leave(&l.Ticket)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// firstDue returns the earlier of two times. The zero time means never.
func firstDue(a, b time.Time) time.Time {
	if a.IsZero() {
		return b
	}
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
