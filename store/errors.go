package store

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// The error classes. Each error about a lease has exactly one of them; check it with [errors.Is].
var (
	// ErrHeld: another owner holds the name. Details: [*HeldError].
	ErrHeld = errors.New("held by another owner")

	// ErrLost: the lease has certainly ended.
	ErrLost = errors.New("lease lost")

	// ErrUnavailable: the store did not answer, or could not be reached. Details: [*UnavailableError].
	ErrUnavailable = errors.New("store unavailable")

	// ErrInvalid: the input is wrong. Trying again does not help.
	ErrInvalid = errors.New("invalid")

	// ErrMisconfigured: the store must be set up differently (schema, permissions or login). Details:
	// [*MisconfiguredError].
	ErrMisconfigured = errors.New("store misconfigured")

	// ErrNotFound: there is no such row. Only an [Inspector] returns it.
	ErrNotFound = errors.New("no such lease")
)

// ErrInvalidName refines [ErrInvalid]: [ValidateName] has refused the name.
var ErrInvalidName = fmt.Errorf("%w name", ErrInvalid)

// ErrUnclear refines [ErrUnavailable]: the statement may have been applied, or may be applied later.
var ErrUnclear = errors.New("outcome unclear")

// ErrOverloaded refines [ErrUnavailable]: the request was not sent, because the store could not have answered it in time.
var ErrOverloaded = errors.New("overloaded: requests come faster than the store answers them, so this one was not sent")

// ErrLimit is the cause of a context that ended because one call to the store took too long. It lets a wrapper of the
// store, such as a circuit breaker, tell a slow store from a caller that left. Code that limits calls to a store sets
// it with [context.WithTimeoutCause].
var ErrLimit = errors.New("no answer within the time limit")

// HeldError says who holds a name and until when.
type HeldError struct {
	Lease Lease

	// Reserved: the name is free, but reserved for an owner that has waited longer. Lease is that owner's place in
	// line.
	Reserved bool

	// Set by a [Queuer] for a claim that waits: it is Next in line, or should ask Again after this time. One that
	// rests (rule S16) may get both.
	Next  bool
	Again time.Duration
}

func (e *HeldError) Error() string {
	l := e.Lease
	if e.Reserved {
		return fmt.Sprintf("%q is reserved for %s, which has waited longer", l.Name, l.Owner)
	}
	if e.Paused() {
		return fmt.Sprintf("%q is closed until %s (%q)", l.Name, l.Expires.UTC().Format(time.RFC3339), l.Metadata)
	}
	if e.Done() {
		return fmt.Sprintf("%q is closed: the run of %s ended at %s; it is free again in %s",
			l.Name, strings.TrimPrefix(l.Owner, Finished+"/"), l.Renewed.UTC().Format(time.RFC3339), l.Left.Round(time.Millisecond))
	}
	s := fmt.Sprintf("%q is held by %s", l.Name, l.Owner)
	if !l.Acquired.IsZero() {
		s += " since " + l.Acquired.UTC().Format(time.RFC3339)
	}
	if l.Left > 0 {
		s += fmt.Sprintf(", %s left", l.Left.Round(time.Millisecond))
	}
	if l.Metadata != "" {
		s += fmt.Sprintf(" (%q)", l.Metadata)
	}
	return s
}

// Done reports whether the work has ended, successfully or not, and the name stays closed for a while (see [Finisher]). The work ended at
// the lease's Renewed.
func (e *HeldError) Done() bool { return !e.Reserved && IsFinished(e.Lease.Owner) }

// Is gives a HeldError the class [ErrHeld].
func (e *HeldError) Is(target error) bool { return target == ErrHeld }

// UnavailableError says what failed, and whether it may have been applied anyway.
type UnavailableError struct {
	Op         string        // the operation, for people: "acquire", "renew", "release", …
	Unclear    bool          // the statement may have been applied, or may be applied later
	Busy       bool          // other sessions blocked it (a deadlock, a lock timeout), but the store is healthy
	RetryAfter time.Duration // how long to wait before trying again; zero if unknown
	Err        error         // the driver's or the context's error
}

func (e *UnavailableError) Error() string {
	s := "store unavailable"
	if e.Op != "" {
		s += ": " + e.Op
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	if e.Unclear {
		s += " (outcome unclear)"
	}
	return s
}

// Is gives an UnavailableError the class [ErrUnavailable], and also [ErrUnclear] if Unclear is set.
func (e *UnavailableError) Is(target error) bool {
	return target == ErrUnavailable || target == ErrUnclear && e.Unclear
}

func (e *UnavailableError) Unwrap() error { return e.Err }

// MisconfiguredError says what is wrong with the setup, and how to fix it.
type MisconfiguredError struct {
	Remedy string // a sentence for people: what is wrong, and what to do
	Err    error  // the driver's error, if there is one
}

func (e *MisconfiguredError) Error() string {
	s := "store misconfigured: " + e.Remedy
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Is gives a MisconfiguredError the class [ErrMisconfigured].
func (e *MisconfiguredError) Is(target error) bool { return target == ErrMisconfigured }

func (e *MisconfiguredError) Unwrap() error { return e.Err }
