package guard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/protocol/errtext"
	"github.com/aaravsoft/leasehold/store"
)

// beginError returns the error of a DoTx whose transaction could not begin.
func (g *Guard) beginError(err error) error {
	switch {
	case g.isUnlocked():
		err = afterUnlock(err)
	case g.interrupted(err):
		err = g.withContextError(err)
	case g.control.shared.Dialect().CannotConnect(err):
		err = fmt.Errorf("%w: %w", dialect.ErrDisconnected, err)
		if g.deadlinePassed() && g.contextExplains(err) { // a driver's error may hide that the deadline has ended its login
			err = withDeadline(err)
		}
	}

	err = fmt.Errorf("guard: do %q: begin: %w%s", g.Name(), err, errtext.Omitted(err))
	if errors.Is(err, store.ErrUnclear) || errors.Is(err, dialect.ErrReadOnly) {
		// Record on the error that the call has started. Otherwise a timeout would count as a commit in doubt, although none
		// was sent. A read-only server would count as safe to retry, although the caller may have worked under its lock.
		return progress.Mark(err, progress.Started)
	}
	return err
}

// workError returns the error of a DoTx whose function has returned err. The application's own errors stay unchanged,
// because it may compare them with ==. The exception is one that wraps the error of an interrupted statement.
func (g *Guard) workError(err error) error {
	if g.contextExplains(err) && g.control.shared.Dialect().Interrupted(err) {
		return g.withContextError(err)
	}
	return err
}

// interrupted reports whether the guard's context has caused the error of a statement that DoTx itself has sent.
func (g *Guard) interrupted(err error) bool {
	if err == nil || errors.Is(err, store.ErrLost) || !g.contextExplains(err) {
		return false
	}
	rules := g.control.shared.Dialect()
	return rules.Interrupted(err) || rules.Disconnected(err)
}

// contextExplains reports whether the guard's context is done, and may say more than err does. An error that reports the
// deadline itself needs no explanation. It keeps its class, because a database that does not respond in time may well be
// down.
func (g *Guard) contextExplains(err error) bool {
	if !g.deadlinePassed() {
		return g.Context().Err() != nil
	}
	return !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// deadlinePassed reports whether the guard's context has ended with its deadline, or is about to. A socket with the same
// deadline can time out a moment before the context does.
func (g *Guard) deadlinePassed() bool {
	ctx := g.Context()
	if err := ctx.Err(); err != nil {
		return errors.Is(err, context.DeadlineExceeded)
	}
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// withContextError makes the error of an interrupted statement, such as "bad connection", match the reason why the guard's
// context is done.
func (g *Guard) withContextError(err error) error {
	if g.deadlinePassed() {
		return withDeadline(err)
	}

	err = withCancellation(err)
	if errors.Is(g.Err(), ErrClosed) && !errors.Is(err, ErrClosed) {
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return err
}

// withCancellation makes err match context.Canceled.
func withCancellation(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w: %w", context.Canceled, err)
}

// withDeadline makes err match context.DeadlineExceeded, and not context.Canceled. An [sqlTx] has a context of its own,
// which is canceled when the deadline passes, so the driver cannot tell the two apart.
func withDeadline(err error) error {
	switch {
	case err == context.Canceled: //nolint:errorlint // a wrapper has more to say, and is kept
		return context.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		err = withoutCancellation(err)
	}
	return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
}
