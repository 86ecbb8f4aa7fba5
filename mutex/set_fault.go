package mutex

import (
	"context"
	"errors"
	"time"
)

// This file keeps a [setQueue] from reporting a fault that is over. The queue lives for as long as its client holds one of
// the names, but it sends requests only while callers need one, so its last response can be hours old.

// hasRefusal reports whether q.last is a refusal, as it is after each grant to a caller. It can also be a failure, a grant
// that the replicas have yet to confirm, or nil in a new queue and after [setQueue.forgetOldFault].
func (q *setQueue) hasRefusal() bool { return errors.Is(q.last, ErrHeld) }

// confirmationCanceled reports whether q.last says that the queue has stopped waiting for the replicas because the caller
// left. That is no fault: the primary has granted the name, and the confirmation has not timed out.
func (q *setQueue) confirmationCanceled() bool {
	return errors.Is(q.last, ErrNotConfirmed) && errors.Is(q.last, context.Canceled)
}

// isDelayed reports whether a request hangs, or has waited for too long for the replicas or in the concurrency limiter.
func (q *setQueue) isDelayed() bool {
	// The response to a survey resets q.asked, even while a bid hangs.
	hangs := isOverdue(q.asked, maxGrace) || isOverdue(q.rules.OldestBid(), maxGrace)
	replicasLag := isOverdue(q.rules.OldestUnconfirmed(), maxGrace)

	const responded = true // so that a short wait in the limiter does not count
	return hangs || replicasLag || q.client.limiter.KeepsBack(time.Now(), &q.callers.Ticket, responded)
}

// updateNeedsResponse tells the rules whether callers that cannot get a name must still wait for a response.
func (q *setQueue) updateNeedsResponse() {
	// A delay is reason enough to refuse a caller. Otherwise callers would pile up until the request times out.
	hasReason := q.hasRefusal() || q.confirmationCanceled() || q.isDelayed()

	switch {
	case hasReason:
		q.rules.NeedsResponse = false
	case !q.rules.AwaitsReplicas(): // a pending confirmation neither begins a fault nor ends one
		q.rules.NeedsResponse = true
	}
}

// endFault makes the last refusal the reason for the callers' wait again.
func (q *setQueue) endFault() {
	if !q.hasRefusal() {
		q.last = q.lastRefusal
	}
}

// forgetOldFault is called before a caller joins. An idle queue sends a new request for that caller, so only that request
// counts. During a request, a cleanup or a backoff, a fault probably still lasts, and the caller must learn of it.
func (q *setQueue) forgetOldFault() {
	idle := q.rules.Dormant(time.Now()) && len(q.trackers) == 0
	if !idle {
		return
	}

	q.asked = time.Time{} // a canceled request may have left it set
	switch {
	case q.confirmationCanceled():
		q.endFault()
	case !q.hasRefusal():
		q.last = nil // not the last refusal, because nothing shows yet that the store works again
	}
}
