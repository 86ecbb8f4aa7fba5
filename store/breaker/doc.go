// Package breaker puts a circuit breaker between locks and their store.
//
// While the store is down, acquisitions fail at once instead of waiting for a timeout. When the store comes back, it
// gets one probe instead of all requests at the same time. The breaker never costs a held lock, because renewals and
// releases are never refused.
//
// # What counts
//
// A failure is an error of class [store.ErrUnavailable], or a call that reached its time limit, so that its context
// ended with [store.ErrLimit]. Held, lost and busy are answers of a healthy store. Bad input, a misconfiguration, and a
// caller who left say nothing about the store. Neither does a call that reached its limit while acquisitions were still being
// answered: that store is overloaded, not down.
//
// The breaker opens after Failures failures in a row, if they span at least Span. After a failover each idle connection
// of a pool fails once, all at about the same time, and that is not an outage.
//
// While the breaker is closed, a successful renewal, release or [Store.Read] does not count, because it would hide that
// acquisitions fail.
//
// # Half-open
//
// When the open time is over, one call is allowed as a probe. Its outcome closes the breaker or opens it again. The
// probe is the next acquisition; if no acquisition was refused in the meantime, it may also be a renewal or a release.
// A refusal says when to try again. If a probe has no result after the open time, another one is allowed beside it.
package breaker
