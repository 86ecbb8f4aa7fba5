package mutex

import (
	"errors"
	"time"
)

// This file keeps a [setQueue] from reporting a fault that is over. The queue lives for as long as its client holds one of
// the names, but it sends requests only while callers need one, so its last response can be hours old.

// faulted reports whether q.last is anything but a refusal. Each grant leaves a refusal for the other callers, so in a queue
// that holds a name, that means that a request has failed since, or that the replicas have yet to confirm a grant.
func (q *setQueue) faulted() bool { return !errors.Is(q.last, ErrHeld) }

// endFault makes the last refusal the reason for the callers' wait again.
func (q *setQueue) endFault() {
	if q.faulted() {
		q.last = q.lastRefusal
	}
}

// forgetOldFault is called before a caller joins. While a request, a cleanup or a backoff is in progress, a fault probably
// still lasts, and the caller must learn of it. Otherwise the caller gets a new request at once, and only that request counts.
func (q *setQueue) forgetOldFault(now time.Time) {
	if !q.rules.Dormant(now) || len(q.trackers) > 0 {
		return
	}

	q.asked = time.Time{} // a canceled request has left it set
	if q.faulted() {
		q.last = nil // not the last refusal, because nothing shows yet that the store works again
	}
}
