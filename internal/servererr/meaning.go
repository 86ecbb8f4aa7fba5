// Package servererr turns the errors of a database server into the error classes of package store, and says what to do
// about them. The store of each server has a table from error codes to a [Meaning].
package servererr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Kind says whether waiting helps against an error.
type Kind int

const (
	// Outage ends when the server is back. It is the kind of every unknown error.
	Outage Kind = iota

	// Contention means that the server works, but other sessions were in the way.
	Contention

	// Configuration stays until somebody changes the setup.
	Configuration

	// Either is an outage or a wrong configuration, and the server does not say which. It counts as an outage for the
	// time of [limits.MaxOutage].
	Either

	// Refusal is like Either for a client that the server has served before. For a new client it is a wrong
	// configuration at once: the cause is nearly always a typing error, and more attempts could lock the account.
	Refusal
)

// Meaning is what an error means for a lease. The zero value is an outage.
type Meaning struct {
	Kind      Kind
	Remedy    string        // what is wrong if the error stays, and what to do; {table} stands for the table's name
	Transient string        // of Either and Refusal: the other cause, which ends by itself
	Pause     time.Duration // how long to wait before the next request
}

// Wrong returns a meaning of the kind [Configuration].
func Wrong(remedy string) Meaning { return Meaning{Kind: Configuration, Remedy: remedy} }

// TransientOr returns a meaning of the kind [Either].
func TransientOr(transient, remedy string) Meaning {
	return Meaning{Kind: Either, Transient: transient, Remedy: remedy}
}

// Refused returns a meaning of the kind [Refusal].
func Refused(transient, remedy string) Meaning {
	return Meaning{Kind: Refusal, Transient: transient, Remedy: remedy}
}

// Failure is a call that has failed.
type Failure struct {
	Op          string
	Table       string
	Unclear     bool // the statement may have been applied
	MayBeOutage bool // the answer of [History.Failed]
	Err         error
}

// refusalPause is the pause after a Refusal. Azure SQL locks out clients that try too often.
const refusalPause = time.Second

// Classify returns the error of a call with its class. The server's own error stays reachable. If ctx has ended, the
// error says so, whatever it means otherwise.
func (m Meaning) Classify(ctx context.Context, f Failure) error {
	unavailable := &store.UnavailableError{Op: f.Op, Unclear: f.Unclear, Err: f.Err}
	if ended := ctx.Err(); ended != nil {
		if !errors.Is(f.Err, ended) {
			unavailable.Err = fmt.Errorf("%w: %w", ended, f.Err)
		}
		return unavailable
	}
	unavailable.Busy, unavailable.RetryAfter = m.Kind == Contention, m.Pause
	remedy := strings.ReplaceAll(m.Remedy, "{table}", f.Table)
	switch {
	case m.Kind == Outage, m.Kind == Contention:
	case m.Kind == Configuration, !f.MayBeOutage:
		return &store.MisconfiguredError{Remedy: remedy, Err: f.Err}
	case m.Kind == Refusal:
		unavailable.RetryAfter = refusalPause
		remedy = fmt.Sprintf("this client was accepted before, so %s; if not, %s", m.Transient, remedy)
	default:
		remedy = fmt.Sprintf("%s; if not, %s", m.Transient, remedy)
	}
	if remedy != "" {
		unavailable.Err = &AdviceError{Remedy: remedy, Err: f.Err}
	}
	return unavailable
}

// AdviceError is the cause of a [store.UnavailableError] that may need more than waiting.
type AdviceError struct {
	Remedy string
	Err    error
}

func (e *AdviceError) Error() string { return e.Err.Error() + " (" + e.Remedy + ")" }

func (e *AdviceError) Unwrap() error { return e.Err }

// FailedCheck is [store.FailedCheck] with the remedy of an [AdviceError].
func FailedCheck(check string, err error) store.Finding {
	if advice, ok := errors.AsType[*AdviceError](err); ok {
		return store.Finding{Check: check, Found: advice.Err.Error(), Remedy: advice.Remedy, Problem: true}
	}
	return store.FailedCheck(check, err)
}

// MaxReplicaOutage is shorter than [limits.MaxOutage]. While a client waits for a replica, each of its attempts takes the name on the primary,
// and keeps out the clients that are set up correctly.
const MaxReplicaOutage = 2 * time.Minute

// History remembers how the calls to one server have ended. The zero value is ready to use.
type History struct {
	Limit time.Duration // zero: limits.MaxOutage; set it before the first call

	mu     sync.Mutex
	served bool      // a call has succeeded
	since  time.Time // since when the errors have had two possible causes; zero: the last call had none of them
}

// Succeeded records a call without an error.
func (h *History) Succeeded() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.served, h.since = true, time.Time{}
}

// Failed records an error. It reports whether an error of the kind [Either] or [Refusal] still counts as an outage.
func (h *History) Failed(kind Kind) (mayBeOutage bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if kind != Either && kind != Refusal {
		// A server may refuse logins while it stops, and again while it starts an hour later.
		h.since = time.Time{}
		return false
	}
	if h.since.IsZero() {
		h.since = time.Now()
	}
	return (kind == Either || h.served) && time.Since(h.since) < cmp.Or(h.Limit, limits.MaxOutage)
}
