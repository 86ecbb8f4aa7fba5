package queue

import (
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
)

// recheck is the state of one extra request, which a process that is not next sends before a caller gives up. Such a
// process pauses for a second or more between polls, so the name may have been free for most of the caller's wait.
//
// A process rechecks only once until it gets a name or has no callers left. Otherwise every caller that gives up behind
// a stuck holder would add to the load. For that reason the recheck also replaces no other request: the remaining
// callers cannot have one of their own, so they keep the planned poll, and the request that follows their arrival.
type recheck struct {
	used   bool
	sendBy time.Time // until when the request may wait to be sent; zero if none is due
}

// recheckPatience is how long a recheck waits for the limiter. It is too short for the limiter to report an overload, so
// the callers then leave with the last refusal.
const recheckPatience = limiter.Slack / 2

// lastRefusal describes the last response to a process that is not next.
type lastRefusal struct {
	at    time.Time     // when it arrived
	took  time.Duration // the latency to expect of another request
	names int           // how many callers that request could serve
}

// planRecheck makes the recheck due if a caller is about to leave with a refusal that may be out of date. Call it only
// while no request is in flight.
func (l *Callers) planRecheck(now time.Time, last lastRefusal) {
	if l.recheck.used || l.limited {
		return
	}

	c, front := l.all.search(func(s summary) bool { return s.inGrace > 0 })
	if c == nil || c.number > l.asked { // a caller that has joined since the last request gets one anyway
		return
	}

	// The refusal counts as recent for as long as the next waiter would pause. That also rules out a TryLock, whose wait
	// has ended before the refusal.
	outdated := c.Until.Sub(last.at) > maxNext
	// If the response missed the grace period, a held lock would be reported as an outage. A set needs two requests.
	quick := last.took < c.Grace/4
	// Otherwise a caller in front would get the grant, and may still need the recheck for itself.
	canWin := front.callers < last.names

	if outdated && quick && canWin {
		l.recheck = recheck{used: true, sendBy: now.Add(recheckPatience)}
	}
}

// isDue reports whether callers in their grace period are waiting for the recheck to be sent.
func (r *recheck) isDue() bool { return !r.sendBy.IsZero() }

// expire abandons a recheck that could not be sent in time.
func (r *recheck) expire(now time.Time) {
	if !now.Before(r.sendBy) {
		r.sendBy = time.Time{}
	}
}

// recordRequest records that a name is requested or a survey is sent, and reports whether that is the recheck.
func (l *Callers) recordRequest() (isRecheck bool) {
	if l.recheck.isDue() {
		l.recheck.sendBy = time.Time{}
		return true
	}

	l.asked = l.joins
	return false
}
