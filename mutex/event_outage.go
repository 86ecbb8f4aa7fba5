package mutex

import (
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
)

const (
	warnEvery = maxRepair / 5

	// maxStall is longer than normal contention or a slow commit lasts. If requests are blocked for longer, the cause is
	// something like a dump, a frozen transaction or a hung server, which an operator has to know about.
	maxStall = 5 * time.Second
)

// outageWatch tells the log and the tracer when locks cannot be acquired, because callers that keep waiting do not see
// the error. It has no effect on any call. Client.mu guards all fields, and is held when the methods are called.
//
// A request that fails is counted at once. A request can also stall, which means that another session blocks it, or that
// it is canceled before its response arrives. That happens with a healthy database too, so such requests are counted only
// after maxStall without a response.
type outageWatch struct {
	client *Client

	respondedAt  time.Time // when the store last granted a name, or showed that it is held
	stalledSince time.Time // since when requests have stalled without a response in between, or zero
	lastStall    time.Time // when the latest of those requests ended
	lastErr      error     // the store's latest error since respondedAt, or nil
	failures     int       // the number of failures since an Acquire was last granted or refused

	row      string    // the name of the request that stalled last, until that name gets a response
	rowSince time.Time // since when no other name has stalled

	warnedAt    time.Time // when the last warning was logged
	logRecovery bool      // a warning has been logged, so the recovery must be logged too
}

// record records the result of a request that was not canceled.
func (w *outageWatch) record(name string, sent time.Time, res ownership.Result) {
	switch {
	case res.Kind == ownership.Granted, res.Kind == ownership.Refused:
		w.succeeded(name)
	case res.Kind == ownership.Postponed, errors.Is(res.Err, ErrInvalid):
		// These results say nothing about the health of the store.
	case isBusy(res.Err):
		w.blocked(name, res.Err)
	default:
		w.failed(name, sent, res.Err)
	}
}

// succeeded records that an Acquire was granted or refused, which ends an outage.
func (w *outageWatch) succeeded(name string) {
	w.responded(name)
	w.failures = 0

	if w.logRecovery {
		w.logRecovery = false
		log := w.client.cfg.Logger
		w.client.events.call(func() { log.Info("leasehold: locks can be taken again") })
	}
}

// responded records a response that has told the callers whether they can have the lock. That ends a stall. By itself it
// does not end an outage, because the response may come from a read, and writes may still fail.
func (w *outageWatch) responded(name string) {
	w.respondedAt = time.Now()
	w.stalledSince = time.Time{}
	w.lastErr = nil
	if name == w.row {
		w.row = ""
	}
}

// failed records a request that has failed or timed out.
func (w *outageWatch) failed(name string, sent time.Time, err error) {
	w.lastErr = err
	w.failures++
	w.client.traceFailure(Event{Name: name, Err: err})

	// A single quick failure is normal, for example when a connection has died.
	lasted := w.stall(name, sent)
	if w.failures > 1 || lasted >= maxStall {
		w.warn(name, err)
	}
}

// blocked records a request that has stalled for a known reason, such as a lock timeout.
func (w *outageWatch) blocked(name string, err error) {
	w.lastErr = err
	lasted := w.stall(name, time.Now())
	if lasted < maxStall {
		return
	}

	w.warn(name, err) // even for a single row, because the error can name the session that has to be ended
	if !w.onlyOneRow() {
		w.client.traceFailure(Event{Name: name, Err: err})
	}
}

// canceled records a request that the client has given up before its response arrived. If callers wait only briefly,
// every request to a hung database ends that way, and none reaches its timeout.
func (w *outageWatch) canceled(name string, sent time.Time) {
	lasted := w.stall(name, sent)
	if lasted < maxStall || w.onlyOneRow() || w.client.closed {
		return
	}

	err := &UnavailableError{Op: "acquire", Err: stallError{lasted: lasted, earlier: w.lastErr}}
	w.warn(name, err)
	w.client.traceFailure(Event{Name: name, Err: err})
}

// stall records that a request has made no progress since the given time. It returns for how long that has been true of
// all requests.
func (w *outageWatch) stall(name string, since time.Time) time.Duration {
	if name != w.row {
		w.row = name
		w.rowSince = since
	}

	unrelated := time.Since(w.lastStall) > maxRepair // in an idle process, two brief stalls must not add up to a long one
	if w.stalledSince.IsZero() || unrelated {
		w.stalledSince = since
	}
	w.lastStall = time.Now()

	// Another request may have had a response while the first of these was in flight.
	return min(time.Since(w.stalledSince), time.Since(w.respondedAt))
}

// onlyOneRow reports whether the store has recently served other names while a single name kept stalling. In a quiet
// service, the retries for that name would otherwise outnumber the grants, and so look like an outage in the metrics.
func (w *outageWatch) onlyOneRow() bool {
	renewedAt := time.Unix(0, w.client.renewedAt.Load())
	sinceServed := min(time.Since(w.respondedAt), time.Since(renewedAt))
	return sinceServed < min(time.Since(w.rowSince), warnEvery)
}

// warn logs the outage, at most once every warnEvery.
func (w *outageWatch) warn(name string, err error) {
	log := w.client.cfg.Logger
	if log == nil || time.Since(w.warnedAt) < warnEvery {
		return
	}

	w.warnedAt = time.Now()
	w.logRecovery = true
	w.client.events.call(func() { log.Warn("leasehold: locks cannot be taken", "name", name, "err", err.Error()) })
}

// stallError describes a stall to the log and the tracer. No caller of Lock gets it.
type stallError struct {
	lasted  time.Duration
	earlier error // what the store has reported during the stall, such as the blocking session; may be nil
}

func (e stallError) Error() string {
	text := fmt.Sprintf("no response for %v: the database does not respond, or another session blocks the requests "+
		"(run leasehold doctor)", e.lasted.Round(time.Second))
	if e.earlier != nil {
		text += "; an earlier attempt: " + e.earlier.Error()
	}
	return text
}
