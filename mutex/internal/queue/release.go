package queue

import "time"

// This file says what happens when a hold ends.

// reacquireWindow is a time in which a process may take the name several times without going to the end of the line.
// If locks are held for a few milliseconds only, a hand-over to another process takes as long as the work.
type reacquireWindow struct {
	since time.Time     // when the process began to wait for the first of these locks; zero: there is no window
	used  time.Duration // how much of it is over
}

// maxWindow is how long a reacquireWindow may be. The longer it is, the more locks are granted, and the longer the others wait.
const maxWindow = 120 * time.Millisecond

// maxPasses is how often in a row a name may be passed on; that also ends after maxWindow. Then it is released, because
// clients without a place under this name must find it free: TryLock, large sets, and those that know no places.
const maxPasses = 12

// Successor is called before this process releases the name. It reports whether the name should go straight to a new
// owner id, and with which claim. That id then counts as sent: after Released, Next asks with it or cleans it up.
func (q *Queue) Successor(now time.Time) (claim Claim, waited time.Duration, ok bool) {
	if q.count() == 0 || !q.Places || q.took > maxWindow { // a slow store needs all the time of an Unlock for the release
		return Claim{}, 0, false
	}
	hold := now.Sub(q.granted)
	if q.passed += max(hold, maxWindow/maxPasses); q.passed > maxWindow {
		return Claim{}, 0, false
	}
	if !q.window.since.IsZero() {
		if q.window.used+q.took+hold >= maxWindow {
			return Claim{}, 0, false // another process is probably next, and the refusal would only delay it
		}
		waited = now.Sub(q.window.since)
	}
	next := q.all.pick(now, q.took+max(hold, q.hold)) // q.hold includes the passing on
	if next.Claim.MinHold > 0 {
		return Claim{}, 0, false // if that caller left and the process ended, the row would stay for the whole hold
	}
	q.owner = owner{sent: true, claim: next.Claim, chosen: next}
	return next.Claim, waited, true
}

// DropSuccessor reports, before Released, that the owner id of Successor was given up.
func (q *Queue) DropSuccessor() { q.owner = owner{} }

// Released reports that this process has released the name. It is now last in line, unless its window is still open.
func (q *Queue) Released(now time.Time) {
	q.endHold(now)
	q.window.used += q.took + q.hold
	if !q.window.since.IsZero() && (q.window.used < maxWindow || q.owner.sent) {
		q.owner.since = q.window.since
	} else {
		q.window = reacquireWindow{}
	}
	if !q.Places && q.count() > 0 {
		q.poll.askAt = now.Add(fairPause(&q.keptSince, now))
	}
}

// Lost reports that this process has lost the name. Its row may still be there.
func (q *Queue) Lost(now time.Time) {
	q.endHold(now)
	q.window, q.keptSince = reacquireWindow{}, time.Time{}
}

func (q *Queue) endHold(now time.Time) {
	q.state, q.released, q.hold = idle, now, now.Sub(q.granted)
	q.owner.since, q.poll = now, poll{askAt: now}
	if !q.owner.sent {
		q.passed = 0
	}
}
