package mutex

import (
	"cmp"
	"context"
	"errors"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// checkNesting returns ErrNested if carrier carries a guard that still holds the name or one of the slots.
func (l *RWLock) checkNesting(ctx, carrier context.Context, o options) error {
	for g := range guard.Carried(carrier) {
		partOfLock := g.Name() == l.slots.label || l.slots.has(g.Name())
		if !partOfLock || !link.Of(g).HoldsRow() {
			continue
		}

		elsewhere, err := l.client.isInAnotherStore(ctx, g, o)
		if err != nil {
			return err
		}
		if !elsewhere { // the text of ErrNested advises WithJoin, which an RWLock refuses
			return link.Nested("lock: the context shows that the caller already holds this lock; " +
				"call the function directly, and if it writes, make the outer call a Write; " +
				"to wait for the lock in another goroutine, pass a context that is not derived from the outer function's")
		}
	}
	return nil
}

// isInAnotherStore reports whether the held lock of g is known not to be in this client's store. Two clients may share a
// table, so for another client's guard it reads the row, and compares the unique owner IDs. Without that proof, the result
// is false, because a caller that is let through by mistake could wait for itself forever.
func (c *Client) isInAnotherStore(ctx context.Context, g *Guard, o options) (bool, error) {
	inspector, readable := store.As[store.Inspector](c.store)
	if c.hasAcquired(g) || !readable {
		return false, nil
	}
	if c.open.Err() != nil {
		return false, ErrClosed // a closed client must not use its store
	}

	// Whatever ends a wait for the lock also ends this read.
	timeout := limits.Read
	if o.wait > 0 {
		timeout = min(o.wait, limits.Read-maxGrace) + maxGrace
	}

	parent := cmp.Or(o.parent, ctx)
	readCtx, cancel := context.WithCancel(call.BeforeWrite(ctx))
	defer cancel()
	stopWatchingParent := context.AfterFunc(parent, cancel)
	defer stopWatchingParent()
	stopWatchingClient := context.AfterFunc(c.open, cancel)
	defer stopWatchingClient()

	row, err := c.probes.Get(readCtx, timeout, inspector, g.Name())
	switch {
	case c.open.Err() != nil:
		return false, ErrClosed
	case errors.Is(err, store.ErrNotFound):
		return true, nil
	case err != nil && parent.Err() != nil:
		return false, &UnavailableError{Op: "get", Err: call.ContextError(parent)}
	case err != nil:
		return false, err
	}
	return row.Owner != g.Owner(), nil
}
