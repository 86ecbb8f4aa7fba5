package lease

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/heartbeat"
	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// KeepAlive turns a held lease into a guard, and lets renewer renew it, so that you need no loop around TryRenew. The
// renewer must use the same store as the lease. The guard's context is derived from ctx, and is canceled before the
// lease can expire. If the lease is not held, the error is [store.ErrLost].
//
// From then on, only the guard's Unlock releases the lease, with one call to the store. The Lease itself holds nothing,
// and can acquire the name again once it is free.
func (l *Lease) KeepAlive(ctx context.Context, renewer *heartbeat.Renewer) (*guard.Guard, error) {
	if renewer == nil {
		return nil, fmt.Errorf("%w renewer: it must not be nil", store.ErrInvalid)
	}
	if err := l.begin(ctx, "renew"); err != nil {
		return nil, err
	}
	defer l.end()

	if l.Remaining() == 0 {
		return nil, l.lossOr(l.notHeld())
	}

	l.mu.Lock()
	t := l.tracker
	row := l.grant
	sent := clock.Stamp(l.clock, l.trust.Confirmed)
	l.tracker = l.newTracker() // Now no Try method can delete the guard's row.
	l.held = false
	l.loss = nil
	l.mu.Unlock()

	var control *guard.Control
	claim := t.Claim()
	grant := guard.Grant{Name: claim.Name, Owner: claim.Owner, Token: row.Token, Sent: sent, TTL: claim.TTL}
	grant.Release = func(ctx context.Context) error {
		if l.exact && control.State().Loss != nil {
			// The release of a lost guard runs in the background, when the same owner may already have a new row. So it
			// must not delete anything, and the old row is left to expire.
			return store.ErrLost
		}

		holder, err := t.TryRelease(ctx)
		if errors.Is(err, store.ErrLost) {
			return &guard.LostError{Reason: guard.ReasonFor(claim.Owner, store.Lease{Owner: holder}), Err: err}
		}
		return err
	}
	if l.fencer != nil {
		grant.Fence = func(ctx context.Context, tx any) error { return l.fencer.Fence(ctx, tx, row) }
	}

	g, control := guard.New(ctx, grant)
	link.Of(g).Shared().Client = &link.Client{Dialect: l.dialect}
	stop := renewer.Add(heartbeat.Entry{Claim: claim, Sent: sent, Remaining: control.Remaining}, control.Report)
	control.OnChange(func(_, s guard.State) {
		if !s.NeedsRenewal() {
			stop()
		}
	})

	l.guard = control
	return g, nil
}

// guarded reports whether the guard of the last KeepAlive still has its row, or is deleting it.
func (l *Lease) guarded() bool {
	if l.guard == nil {
		return false
	}
	s := l.guard.State()
	return s.Loss == nil && !s.Released
}
