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
	case g.Context().Err() != nil:
		err = g.withCancellation(err)
	case g.control.shared.Dialect().Disconnected(err):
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

// interrupted reports whether the guard's context was canceled, and err is an error that drivers return in that case. A
// deadline does not count, because a database that does not respond in time may well be down.
func (g *Guard) interrupted(err error) bool {
	if err == nil || errors.Is(err, store.ErrLost) {
		return false
	}
	canceled := errors.Is(g.Context().Err(), context.Canceled)
	return canceled && g.control.shared.Dialect().Interrupted(err)
}

// withCancellation makes the error of an interrupted statement, such as [driver.ErrBadConn], also match context.Canceled.
// It returns any other error unchanged, because applications compare their own errors with ==.
func (g *Guard) withCancellation(err error) error {
	if g.interrupted(err) && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("%w: %w", context.Canceled, err)
	}
	return err
}
