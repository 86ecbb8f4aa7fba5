package limiter

import "time"

// handlers protects the callers with the shortest deadlines, which are usually request handlers, from a batch job.
//
// A short deadline means a low limit (see [limit.spare]). A job would refill the store up to its own, higher limit, so a
// handler would never fit. While there are handlers, the job's limit is therefore lower than theirs.
type handlers struct {
	patience time.Duration // the shortest among the recent callers
	seen     time.Time     // when such a caller last needed a request

	// wentLast is set if a handler was admitted after the last request of a job. The job's next request then has its usual
	// limit. Otherwise a flood of handlers would starve the job in the same way.
	wentLast bool
}

const (
	// A caller counts as a job if it has more than jobRatio times the handlers' patience, and more than jobPatience. A
	// caller with less time could fail under the lower limit.
	jobRatio    = 4
	jobPatience = 5 * time.Second

	// After handlersChange, a caller with more patience replaces the known handlers. After handlersGone, there are none.
	handlersChange = time.Second
	handlersGone   = 3 * time.Second
)

// notice records that a caller needs a request.
func (h *handlers) notice(now time.Time, need Need) {
	if need.Deadline.IsZero() {
		return
	}

	patience := need.Deadline.Sub(need.Since)
	if patience <= h.patience || now.Sub(h.seen) > handlersChange {
		h.patience = patience
		h.seen = now
	}
}

// admit records that the request of an entry is sent.
func (h *handlers) admit(e *entry) { h.wentLast = !h.isJob(e) }

// isJob reports whether an entry has much more time than the handlers.
func (h *handlers) isJob(e *entry) bool {
	if e.urgent {
		return false
	}
	if e.deadline.IsZero() {
		return true
	}
	return e.patience() > jobPatience && e.patience()/jobRatio > h.patience
}

// restrict reports whether an entry has to leave room for handlers.
func (h *handlers) restrict(now time.Time, e *entry) bool {
	return now.Sub(h.seen) < handlersGone && !h.wentLast && h.isJob(e)
}

// spareForJobs returns the latency that a job may cause: what a caller with a fraction of the handlers' patience could
// afford. It is always above the baseline, or the throughput would fall with each round.
func (h *handlers) spareForJobs(baseline time.Duration) time.Duration {
	return max(baseline/2+h.patience/jobRatio/2, baseline+Slack/jobRatio)
}
