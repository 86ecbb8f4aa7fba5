package link

import (
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// ErrNested is mutex.ErrNested. It is defined here because package guard returns it too.
var ErrNested = fmt.Errorf("%w nested lock: the context shows that the caller already holds this lock; to run under it, "+
	"use the same client with mutex.WithJoin(); to wait for it in another goroutine, pass a context that is not derived "+
	"from the guard's", store.ErrInvalid)

// Nested returns an error that matches [ErrNested], but has a message of its own: "invalid nested ", followed by text.
func Nested(text string) error { return &nestedError{text} }

type nestedError struct{ text string }

func (e *nestedError) Error() string { return "invalid nested " + e.text }
func (e *nestedError) Unwrap() error { return ErrNested }

// InnerLocks are the locks that the function of one DoTx has acquired.
type InnerLocks interface {
	// Add makes the commit depend on a new lock, unless the function has returned. slots are those of a writer. Add must be
	// called before the guard is returned to the application.
	Add(name Guard, slots ...Guard)
}

// Purpose says what a lock is acquired for, so that the client can refuse the call before it sends a request. The options
// of package mutex embed it.
type Purpose struct {
	Pool    any  // the pool or the connection on which a DoTx will begin, or nil
	Handler bool // an HTTP handler will respond under the lock

	ManualTick time.Time // the tick for which the CLI runs a job without a schedule; only the history uses it
}

func (p *Purpose) set(to Purpose) { *p = to }

// For returns a mutex.Option that states the purpose of a call. O must be that type, which this package cannot import.
func For[O ~func(P), P interface{ set(Purpose) }](purpose Purpose) O {
	return func(options P) { options.set(purpose) }
}
