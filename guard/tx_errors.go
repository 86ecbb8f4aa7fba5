package guard

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/store"
)

// beginError returns the error of a DoTx whose transaction could not begin.
func (g *Guard) beginError(err error) error {
	switch {
	case g.isUnlocked():
		err = afterUnlock(err)
	case g.interrupted(err):
		err = withCancellation(err)
	case g.control.shared.Dialect().CannotConnect(err):
		err = fmt.Errorf("%w: %w", dialect.ErrDisconnected, err)
	}

	err = fmt.Errorf("guard: do %q: begin: %w", g.Name(), err)
	if errors.Is(err, store.ErrUnclear) {
		// A statement that prepares the transaction has timed out. By default, ErrUnclear counts as a commit in doubt. No
		// commit was sent, so record on the error that the call has only started.
		return progress.MarkWrapper(err, progress.Started)
	}
	return err
}

// workError returns the error of a DoTx whose function has returned err. The application's own errors stay unchanged,
// because it may compare them with ==.
func (g *Guard) workError(err error) error {
	if g.isCanceled() && g.control.shared.Dialect().Interrupted(err) {
		return withCancellation(err)
	}
	return err
}

// interrupted reports whether a cancellation explains the error of a statement that DoTx itself has sent.
func (g *Guard) interrupted(err error) bool {
	if err == nil || errors.Is(err, store.ErrLost) || !g.isCanceled() {
		return false
	}
	rules := g.control.shared.Dialect()
	return rules.Interrupted(err) || rules.Disconnected(err)
}

// isCanceled reports whether the guard's context was canceled. A deadline does not count, because a database that does not
// respond in time may well be down.
func (g *Guard) isCanceled() bool { return errors.Is(g.Context().Err(), context.Canceled) }

// withCancellation makes the error of an interrupted statement, such as "bad connection", match context.Canceled.
func withCancellation(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w: %w", context.Canceled, err)
}
