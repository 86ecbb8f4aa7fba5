package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/gate"
)

// This file says how long callers wait, and how they wait while the client has too many requests in flight.

// MaxGrace is how much longer than its WithWait a caller waits for an answer that is on its way.
const MaxGrace = time.Second

// LimitWait sets Until and Grace for a caller that waits this long for other holders; a negative wait has no limit. attempt
// is the time limit of a call to the store, and confirm that of the replicas, or zero.
//
// A TryLock has a wait of zero. It stays for one whole attempt, and until the replicas have had their time: only then is
// the class of its error known.
func (c *Caller) LimitWait(now time.Time, wait, attempt, confirm time.Duration) {
	if wait < 0 {
		return
	}
	if c.Until, c.Grace = now.Add(wait), min(attempt, MaxGrace); wait == 0 {
		c.Grace = max(attempt, confirm+c.Grace)
	}
}

// Deadline returns when the caller stops waiting for an answer; zero: never.
func (c *Caller) Deadline() time.Time { return earlier(earlier(c.Leaves, c.Ends), c.graceEnds()) }

// graceEnds returns when a caller with an Until leaves although it has no answer; zero for other callers.
func (c *Caller) graceEnds() time.Time {
	if c.Until.IsZero() {
		return time.Time{}
	}
	return c.Until.Add(c.Grace)
}

// admit reports whether a request may be sent now. urgent is as in [gate.Need]. There must be a caller.
func (l *Callers) admit(now time.Time, urgent bool) bool {
	if l.Gate == nil {
		return true
	}
	patient, hasty := gate.Need{Urgent: true}, gate.Need{Urgent: true}
	if all := l.all.summary(); !urgent {
		patient = gate.Need{Since: l.nth(all.callers - 1).joined, Deadline: all.lastDeadline()}
		first, _ := l.all.search(func(s summary) bool { return s.soonest.Equal(all.soonest) })
		hasty = gate.Need{Since: first.joined, Deadline: all.soonest}
	}
	l.gated = !l.Gate.Admit(now, &l.Ticket, patient, hasty)
	return !l.gated
}

// leaveGate ends the wait at the gate, unless this call of Next has had a request to send.
func (l *Callers) leaveGate() {
	if l.Gate != nil && !l.gated {
		l.Gate.Leave(&l.Ticket)
	}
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
