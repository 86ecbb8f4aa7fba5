package mutex

import (
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/store"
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
// once the stall has lasted for maxStall.
type outageWatch struct {
	client *Client

	stalls   stalls
	lastErr  error // the store's latest error in the current stall, or nil
	failures int   // the number of failures since an Acquire was last granted or refused

	warnedAt    time.Time // when the last warning was logged
	logRecovery bool      // a warning has been logged, so the recovery must be logged too
	blockedName string    // if that warning was only about the row of one name, that name
}

// record records the result of a request that was not canceled.
func (w *outageWatch) record(name string, sent time.Time, kind ownership.Kind, err error) {
	switch {
	case kind == ownership.Granted:
		w.stalls.grant(name)
		w.responded()
	case kind == ownership.Refused:
		// A refusal may need no write, so it says nothing about other names. Otherwise the polls of a standby would hide
		// that all writes are blocked.
		w.stalls.remove(name)
		w.responded()
	case kind == ownership.Postponed, errors.Is(err, ErrInvalid):
		// These results say nothing about the health of the store.
	case isBusy(err):
		w.blocked(name, err)
	default:
		w.failed(name, sent, err)
	}
}

// responded follows a grant or a refusal. It logs the end of an outage, unless other names are still stalled. A
// blocked row has not recovered just because other names are granted.
func (w *outageWatch) responded() {
	w.failures = 0
	if w.logRecovery && !w.stalls.ongoing() && !w.stalls.has(w.blockedName) {
		w.logRecovery = false
		log := w.client.cfg.Logger
		w.client.events.call(func() { log.Info("leasehold: locks can be taken again") })
	}
}

// refusedByRead records that a read has told the callers why they cannot have a name. That ends the name's stall, but a
// read cannot show that an outage is over.
func (w *outageWatch) refusedByRead(name string) { w.stalls.remove(name) }

// failed records a request that has failed or timed out.
func (w *outageWatch) failed(name string, sent time.Time, err error) {
	w.lastErr = err
	w.failures++
	w.client.traceFailure(Event{Name: name, Err: err})

	// A single quick failure is normal, for example when a connection has died.
	lasted := w.stalls.add(name, sent)
	if w.failures > 1 || lasted >= maxStall {
		w.warn(name, err)
	}
}

// blocked records a request that has stalled for a known reason, such as a lock timeout.
func (w *outageWatch) blocked(name string, err error) {
	w.lastErr = err
	lasted := w.stalls.add(name, time.Now())
	onlyItsRow := w.stalls.onlyItsRow(w.renewedAt())
	switch {
	case onlyItsRow && max(lasted, w.stalls.ofLatestName()) >= maxStall:
		// That is no outage for the metrics, but the error can name the session that has to be ended.
		if w.warn(name, err) {
			w.blockedName = name
		}
	case lasted >= maxStall:
		w.warn(name, err)
		w.client.traceFailure(Event{Name: name, Err: err})
	}
}

// canceled records a request that the client has given up before its response arrived. If callers wait only briefly,
// every request to a hung database ends that way, and none reaches its timeout.
func (w *outageWatch) canceled(name string, sent time.Time) {
	if !w.stalls.ongoing() {
		w.lastErr = nil
	}
	lasted := w.stalls.add(name, sent)
	if lasted < maxStall || w.stalls.onlyItsRow(w.renewedAt()) || w.client.closed {
		return
	}

	err := &UnavailableError{Op: "acquire", Err: stallError{earlier: w.lastErr}}
	w.warn(name, err)
	w.client.traceFailure(Event{Name: name, Err: err})
}

func (w *outageWatch) renewedAt() time.Time { return time.Unix(0, w.client.renewedAt.Load()) }

const unresponsive = "the database does not respond, or another session blocks the requests (run leasehold doctor)"

// warn logs the outage, at most once every warnEvery. It reports whether it has done so.
func (w *outageWatch) warn(name string, err error) bool {
	log := w.client.cfg.Logger
	if log == nil || time.Since(w.warnedAt) < warnEvery {
		return false
	}

	w.warnedAt = time.Now()
	w.logRecovery = true
	w.blockedName = ""
	w.client.events.call(func() {
		text := err.Error()
		if errors.Is(err, store.ErrLimit) {
			text += ": " + unresponsive
		}
		log.Warn("leasehold: locks cannot be taken", "name", jobs.LockName(name), "err", text)
	})
	return true
}

// stallError describes a canceled request to the log and the tracer. No caller of Lock gets it.
type stallError struct {
	earlier error // what the store has reported during the stall, such as the blocking session; may be nil
}

func (e stallError) Error() string {
	text := "canceled with no response: " + unresponsive
	if e.earlier != nil {
		text += "; an earlier attempt: " + e.earlier.Error()
	}
	return text
}
