// Package servererr turns the errors of a database server into the error classes of package store, and adds advice on
// what to do about them.
//
// Each store has a table that maps its server's error codes to a [Meaning]. For example, "too many connections" is an
// outage, so the caller should retry, whereas "no such table" is a configuration error, so the caller should give up.
//
// Some errors can be either. A read-only server may be in the middle of a failover, or the connection string may name a
// replica. A [History] settles those cases by time: the error counts as an outage for the first five minutes, and as a
// configuration error after that.
//
// [AwaitStartup] uses the classes to wait for a database that is still starting.
package servererr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/errtext"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Kind says whether waiting helps against an error.
type Kind int

const (
	// Outage is an error that ends when the server is back. Every unknown error has this kind.
	Outage Kind = iota

	// Contention means that the server works, but that other sessions were in the way, as in a deadlock.
	Contention

	// Configuration is an error that persists until somebody changes the setup.
	Configuration

	// Either is an error that can come from an outage or from the configuration. It counts as an outage until it has
	// lasted for [limits.MaxOutage].
	Either

	// Refusal is a rejected connection, for example because of the password. If the server has accepted this client
	// before, Refusal is treated like Either. For a new client it is a configuration error at once, because the cause
	// is nearly always a typo, and more attempts could lock the account.
	Refusal
)

// Meaning is what an error means for a lease. The zero value is an outage.
type Meaning struct {
	Kind      Kind
	Remedy    string        // what is wrong if the error stays, and what to do; {table} stands for the table's name
	Transient string        // for Either and Refusal, the possible cause that ends by itself
	Pause     time.Duration // the backoff before the next request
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

// MayBeOutage reports whether the error can come from a server that is only down for now, even if the client is new.
func (m Meaning) MayBeOutage() bool { return m.Kind == Outage || m.Kind == Either }

// Failure is a call that has failed.
type Failure struct {
	Op          string
	Table       string
	Unclear     bool // the statement may have been applied
	MayBeOutage bool // the result of [History.Failed]
	Err         error
}

// refusalPause is the backoff after a Refusal. Azure SQL locks out clients that retry too often.
const refusalPause = time.Second

// Classify returns the error of a failed call, with its class. The server's own error stays reachable through
// [errors.As]. If ctx is canceled, the result is always an outage that wraps the context's error.
func (m Meaning) Classify(ctx context.Context, f Failure) error {
	unavailable := &store.UnavailableError{Op: f.Op, Unclear: f.Unclear, Err: f.Err}
	if ended := ctx.Err(); ended != nil {
		if !errors.Is(f.Err, ended) {
			unavailable.Err = fmt.Errorf("%w: %w", ended, f.Err)
		}
		return unavailable
	}

	if panicked, ok := errors.AsType[*HookError](f.Err); ok {
		m = panicked.meaning(f)
	}
	unavailable.Busy = m.Kind == Contention
	unavailable.RetryAfter = m.Pause

	remedy := strings.ReplaceAll(m.Remedy, "{table}", f.Table)
	switch {
	case m.Kind == Outage, m.Kind == Contention:
	case m.Kind == Refusal && !f.MayBeOutage:
		return &store.MisconfiguredError{Remedy: remedy, Err: refusalError{f.Err}}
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

// refusalError marks the cause of a [store.MisconfiguredError] as a [Refusal].
type refusalError struct{ error }

func (e refusalError) Unwrap() error { return e.error }

// IsRefusal reports whether err is a [Refusal] that counts as a configuration error.
func IsRefusal(err error) bool { return errors.As(err, new(refusalError)) }

// AdviceError adds a remedy to the cause of a [store.UnavailableError], for outages that may not end by themselves.
type AdviceError struct {
	Remedy string
	Err    error
}

func (e *AdviceError) Error() string { return errtext.Of(e.Err) + " (" + e.Remedy + ")" }

func (e *AdviceError) Unwrap() error { return e.Err }

// ErrNotChecked is wrapped by the error of a check if the server cannot report a fact that locks do not depend on. A
// diagnosis says so, and goes on.
var ErrNotChecked = errors.New("not checked")

// FailedCheck is like [store.FailedCheck], but uses the remedy of an [AdviceError] if err has one.
func FailedCheck(check string, err error) store.Finding {
	if advice, ok := errors.AsType[*AdviceError](err); ok {
		return store.Finding{Check: check, Found: errtext.Of(advice.Err), Remedy: advice.Remedy, Problem: true}
	}
	return store.FailedCheck(check, err)
}

// MaxReplicaOutage replaces [limits.MaxOutage] for replicas. It is shorter, because each attempt of a client that is
// waiting for a replica takes the lock on the primary, and so keeps out the clients that are configured correctly.
const MaxReplicaOutage = 2 * time.Minute

// History remembers how the calls to one server have ended. The zero value is ready to use.
type History struct {
	Limit time.Duration // replaces limits.MaxOutage unless it is zero; set it before the first call

	mu     sync.Mutex
	served bool      // a call has succeeded
	since  time.Time // when the current series of ambiguous errors began, or zero if there is none
}

// Succeeded records a call without an error.
func (h *History) Succeeded() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.served = true
	h.since = time.Time{}
}

// Failed records an error. It reports whether an error of the kind [Either] or [Refusal] still counts as an outage.
func (h *History) Failed(kind Kind) (mayBeOutage bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if kind != Either && kind != Refusal {
		// Any other error ends the series. Otherwise a server that refuses connections while it stops, and again while
		// it starts an hour later, would seem to have been refusing them for an hour.
		h.since = time.Time{}
		return false
	}

	if h.since.IsZero() {
		h.since = time.Now()
	}
	ambiguous := kind == Either || h.served
	recent := time.Since(h.since) < cmp.Or(h.Limit, limits.MaxOutage)
	return ambiguous && recent
}
