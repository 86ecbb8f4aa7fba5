package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/gate"
)

// This file says how callers wait while the client has too many requests in flight (package gate).

// MaxGrace is how much longer than its Until a caller waits for its request to be sent.
const MaxGrace = time.Second

// admit reports whether a request may be sent now. urgent is as in [gate.Need]. There must be a caller.
func (l *Callers) admit(now time.Time, urgent bool) bool {
	if l.Admit == nil {
		return true
	}
	newest := l.nth(l.count() - 1)
	need := func(c *Caller) gate.Need {
		if urgent {
			return gate.Need{Urgent: true}
		}
		return gate.Need{Since: newest.joined, GivesUp: c.givesUp(), Deadline: c.deadline()}
	}
	l.gated = !l.Admit(now, need(l.mostPatient()), need(newest))
	return !l.gated
}

// mostPatient returns the caller who would wait longest for the gate.
func (l *Callers) mostPatient() *Caller {
	all := l.all.summary()
	c, _ := l.all.search(func(s summary) bool { return s.neverGivesUp || !all.neverGivesUp && !s.givesUp.Before(all.givesUp) })
	return c
}

// Gated reports whether the last Next would have sent a request, but Admit did not allow it.
func (l *Callers) Gated() bool { return l.gated }

// givesUp returns when the caller stops waiting for the gate; zero: never.
func (c *Caller) givesUp() time.Time { return earlier(c.Leaves, c.graceEnds(true)) }

// deadline returns when the caller stops waiting for an answer; zero: never.
func (c *Caller) deadline() time.Time { return earlier(c.Leaves, c.graceEnds(false)) }

// graceEnds returns when a caller with an Until leaves although it has no answer; zero for other callers. If its request
// is gated it leaves sooner, so that calls of TryLock do not pile up.
func (c *Caller) graceEnds(gated bool) time.Time {
	switch {
	case c.Until.IsZero():
		return time.Time{}
	case gated:
		return c.Until.Add(min(c.Grace, MaxGrace))
	}
	return c.Until.Add(c.Grace)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// earlier returns the earlier of two times, of which the zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
