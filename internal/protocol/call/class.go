package call

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aaravsoft/leasehold/store"
)

// This file lets an error wrap another error without inheriting its class.
//
// Each error of this module has exactly one class, such as store.ErrLost or store.ErrUnavailable, and callers act on
// it. But an error often wraps another one that has a class too. For example, a lock is lost because its renewals
// failed with ErrUnavailable. If the loss also matched ErrUnavailable, a caller might conclude that its work never
// started, and run it again.

// WithoutClass returns an error with the same message as err. errors.Is and errors.As find only those parts of it that
// have no class, such as the driver's own error.
func WithoutClass(err error) error {
	if err == nil || !hasClass(err) {
		return err
	}
	return &quoted{err.Error(), classless(err)}
}

// ContextError returns why ctx is done. The result wraps the context's error, and also its cause if that is different.
// The cause loses its class.
func ContextError(ctx context.Context) error {
	err := ctx.Err()
	cause := context.Cause(ctx)
	switch {
	case cause == nil || errors.Is(err, cause):
		return err
	case errors.Is(cause, err):
		return WithoutClass(cause)
	}
	// For example, the cause that signal.NotifyContext sets is not Canceled.
	return fmt.Errorf("%w: %w", err, WithoutClass(cause))
}

// quoted has the message of one error, but wraps only some of its parts.
type quoted struct {
	text  string
	parts []error
}

func (q *quoted) Error() string   { return q.text }
func (q *quoted) Unwrap() []error { return q.parts }

// classless returns the outermost errors in the tree of err that have no class.
func classless(err error) (parts []error) {
	if err == nil || !hasClass(err) {
		return []error{err}
	}
	switch e := err.(type) { //nolint:errorlint // examine only the outermost error here
	case interface{ Unwrap() error }:
		parts = classless(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			parts = append(parts, classless(inner)...)
		}
	}
	return slices.DeleteFunc(parts, func(part error) bool { return part == nil })
}

func hasClass(err error) bool {
	for _, class := range []error{
		store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrUnclear,
		store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound,
	} {
		if errors.Is(err, class) {
			return true
		}
	}
	return false
}
