package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
)

// recheck is the state of one extra request, which a process that is not next sends before a caller gives up. Such a
// process can pause for seconds between polls, so the name may have been free for most of the caller's wait.
//
// A process rechecks only once until it gets a name or has no callers left. Otherwise every caller that gives up behind
// a stuck holder would add to the load.
//
// The recheck replaces no other request, because the callers who keep waiting depend on those. Unless it fails or hangs,
// it does not move the next poll. It also does not count as the request that each caller gets after it has joined.
type recheck struct {
	sendBy   time.Time // when the recheck is abandoned unless it has been sent; zero if none is due
	latest   bool      // the recheck has been sent, and no ordinary request has followed it
	nextPoll time.Time // when the next ordinary request was due, as of the planning of the recheck
}

// pause is the time between a refusal and the next poll.
type pause struct{ begins, ends time.Time }

// recheckPatience is how long a recheck may wait for the limiter or for a cleanup. It is short, because the caller's wait
// has ended already, and under overload it would otherwise stay for its whole grace period.
const recheckPatience = limiter.Slack / 2

// planRecheck makes the recheck due if a caller is about to leave with a refusal that may be out of date. took is the latency
// to expect, and names is the number of callers that could get a name. Call it only if the process is not next, has no
// request in flight, and has had no failure since its last refusal, because a failing store must not get extra requests.
func (l *Callers) planRecheck(now time.Time, p pause, took time.Duration, names int) {
	if l.recheck != nil || l.limited {
		return
	}

	c, front := l.all.search(func(s summary) bool { return s.inGrace > 0 })
	if c == nil || c.number > l.asked { // a caller that has joined since the last request gets one anyway
		return
	}

	// A refusal counts as recent for as long as the next waiter would pause. That also rules out a TryLock, whose wait has
	// ended before the refusal.
	outdated := c.Until.Sub(p.begins) > maxNext

	// The caller needs time for two requests, a set's survey and its bid, even if each takes twice as long as the last.
	quick := 4*took < c.Deadline().Sub(c.Until)

	// If the callers in front would get all grants, the recheck is kept for the end of their waits.
	canWin := front.callers < names

	if outdated && quick && canWin {
		l.recheck = &recheck{sendBy: now.Add(recheckPatience), nextPoll: p.ends}
	}
}

// isDue reports whether the recheck is waiting to be sent.
func (r *recheck) isDue() bool { return r != nil && !r.sendBy.IsZero() }

// isLatest reports whether the recheck is the last request that was sent.
func (r *recheck) isLatest() bool { return r != nil && r.latest }

// expire abandons a recheck that could not be sent in time.
func (r *recheck) expire(now time.Time) {
	if r.isDue() && !now.Before(r.sendBy) {
		r.sendBy = time.Time{}
	}
}

// recordRequest records that a [Queue] sends a request, or a [Set] a survey. If the recheck is due, this is it.
func (l *Callers) recordRequest() {
	if r := l.recheck; r != nil {
		r.latest = r.isDue()
		r.sendBy = time.Time{}
	}
	if !l.recheck.isLatest() {
		l.asked = l.joins
	}
}

// staysForRecheck reports whether a caller would have left with the last refusal if there had been no recheck. A caller
// whose wait outlasts the pause would have had another request, and must learn of an outage that has delayed it.
func (l *Callers) staysForRecheck(c *Caller) bool {
	if !l.recheck.isLatest() {
		return false
	}

	wasRefused := c.number <= l.asked
	endsInPause := !c.Until.After(l.recheck.nextPoll)
	return wasRefused && endsInPause
}

// Rechecked reports whether a caller that has left the queue was refused, and has then stayed only for the recheck.
func (c *Caller) Rechecked() bool { return c.rechecked }
