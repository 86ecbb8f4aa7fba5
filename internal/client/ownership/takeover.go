package ownership

import (
	"context"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// beforeAllWaiters is how long a takeover claims to have waited. A store refuses to hand off a row if the next waiter has
// waited longer than the new owner. That is fair after an Unlock, but a lock that moves to or from a handle never becomes
// free, so no waiter may hold it up.
const beforeAllWaiters = 50 * 365 * 24 * time.Hour

// TakeOver asks the store once to replace the live row of predecessor with a row of this owner ID. The store must be a
// [store.Passer]. Unlike an ordinary Acquire, the statement never creates a row, however late it is applied.
//
// A refusal does not say why: the predecessor may be gone, or another session may have locked its row for a moment.
func (t *Tracker) TakeOver(ctx context.Context, timeout time.Duration, predecessor string) Result {
	claim := t.claim
	claim.Predecessor = predecessor
	claim.Waited = beforeAllWaiters
	return t.send(ctx, timeout, claim)
}

// ErrRowChanged means that a statement for the row of a handle had no effect, and that another attempt may succeed.
var ErrRowChanged error = &store.UnavailableError{
	Busy: true,
	Err:  errors.New("another session has locked or changed the row"),
}

// handOffToHeir hands the row off to the heir, and returns what a Release of the row would have returned.
func (t *Tracker) handOffToHeir(ctx context.Context, end time.Time, late lateFunc) ([]store.Result, error) {
	claim := *t.Heir
	claim.Predecessor = t.claim.Owner
	claim.Waited = beforeAllWaiters

	row, err := t.calls.Acquire(ctx, time.Until(end), claim, func(row store.Lease, err error) {
		if late != nil {
			late([]store.Result{{Lease: row}}, err)
		}
	})
	switch {
	case !RowMayExplain(err):
		return []store.Result{{Lease: row}}, err
	case errors.Is(err, store.ErrHeld):
		err = ErrRowChanged
	default:
		t.on(evHandoffUnclear)
	}

	row, readErr := t.calls.PrimaryRow(ctx, time.Until(end), claim.Name)
	switch loss := store.Lost(t.claim, row); {
	case readErr != nil, loss == nil:
		return nil, err
	case row.Owner == claim.Owner:
		return []store.Result{{Lease: row}}, nil
	default:
		return []store.Result{{Lease: row, Err: loss}}, nil
	}
}

// RowMayExplain reports whether it is worth looking at the row after a handoff has failed with err. If a handoff is repeated
// after it has been applied, a store may refuse it, or report an unknown outcome.
func RowMayExplain(err error) bool {
	if errors.Is(err, store.ErrHeld) {
		return true
	}
	return errors.Is(err, store.ErrUnclear) && !errors.Is(err, store.ErrLimit)
}

// blocksFor returns how long the row keeps others waiting if it is not released. A borrowed row returns to its handle by
// itself when only the handle's duration is left.
func (t *Tracker) blocksFor() time.Duration {
	if t.Heir != nil {
		return t.claim.TTL - t.Heir.TTL
	}
	return t.claim.TTL
}
