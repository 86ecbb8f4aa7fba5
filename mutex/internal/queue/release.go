package queue

import "time"

// This file decides what happens when a lock is released or lost.

// reacquireWindow is a short period in which a process may acquire a name several times without going to the back of
// the line. It raises the throughput of locks that are held for only a few milliseconds, where moving the lock to
// another process takes as long as the work itself.
type reacquireWindow struct {
	since time.Time     // when the process began to wait for the first of these locks, or zero if no window is open
	used  time.Duration // how much of the window has been used
}

func (w reacquireWindow) isOpen() bool { return !w.since.IsZero() }

// maxWindow is the length of a reacquireWindow. A longer window raises the throughput, but other processes wait longer.
const maxWindow = 120 * time.Millisecond

// maxWindowIdle is how long the reacquireWindow of a [Queue] stays open without a caller, which is enough for a loop to
// lock again. A later caller is a new request. With the process's old waiting time, it would displace the next waiter,
// which would then pause while the name is free.
const maxWindowIdle = 5 * time.Millisecond

// maxHandoffs limits the number of consecutive handoffs, and maxWindow limits their total time. After that the name is
// really released, because some clients can only acquire it when they find it free: TryLock, large sets, and clients
// that do not use next-waiter rows.
const maxHandoffs = 12

// Successor decides, before this process releases the name, whether to hand it off to a new owner ID instead. If so, it
// returns the claim and the waiting time to send. The new ID then counts as sent, so after Released, Next either sends
// a request with it or cleans it up.
//
// A handoff stays within the process, because the next waiter in another process may have given up. The store only
// compares waiting times: if it let every holder reacquire its lock ahead of the line, the order would be random.
func (q *Queue) Successor(now time.Time) (claim Claim, waited time.Duration, ok bool) {
	if q.count() == 0 || !q.NextWaiters {
		return Claim{}, 0, false
	}
	if q.took > maxWindow {
		return Claim{}, 0, false // a slow store needs all the time of an Unlock for the release
	}

	hold := now.Sub(q.granted)
	q.handedOffFor += max(hold, maxWindow/maxHandoffs)
	if q.handedOffFor > maxWindow {
		return Claim{}, 0, false
	}

	if q.window.isOpen() {
		if q.window.used+q.took+hold >= maxWindow {
			return Claim{}, 0, false // another process is probably next, and the refusal would only delay it
		}
		waited = now.Sub(q.window.since)
	}

	next := q.all.pick(now, q.took+max(hold, q.hold)) // q.hold includes the time of the previous handoff
	if next.Claim.MinHold > 0 {
		return Claim{}, 0, false // if that caller left and the process ended, the row would stay for the whole hold
	}

	q.owner = owner{sent: true, claim: next.Claim, chosen: next}
	return next.Claim, waited, true
}

// DropSuccessor reports that the owner ID of the handoff was abandoned. It must be called before Released.
func (q *Queue) DropSuccessor() { q.owner = owner{} }

// Released reports that this process has released the name. The process goes to the back of the line, unless its
// reacquireWindow is still open.
func (q *Queue) Released(now time.Time) {
	q.endHold(now)
	q.window.used += q.took + q.hold
	handedOff := q.owner.sent
	staysOpen := q.window.used < maxWindow || handedOff
	if q.window.isOpen() && staysOpen {
		q.owner.since = q.window.since
	} else {
		q.window = reacquireWindow{}
	}

	if !q.NextWaiters && q.count() > 0 {
		q.poll.askAt = now.Add(fairPause(&q.keptSince, now))
	}
}

// Lost reports that this process has lost the name. Its row may still be there.
func (q *Queue) Lost(now time.Time) {
	q.endHold(now)
	q.window = reacquireWindow{}
	q.keptSince = time.Time{}
}

func (q *Queue) endHold(now time.Time) {
	q.state = idle
	q.released = now
	q.hold = now.Sub(q.granted)
	q.owner.since = now
	q.poll = poll{askAt: now}
	if !q.owner.sent {
		q.handedOffFor = 0
	}
}
