package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// confirm waits until every replica shows the expiry that a request has written (the survive-failover rule). For a
// renewal, left is what remained of the trust window when the request was sent. For a grant, it is zero.
func (l *Lease) confirm(ctx context.Context, t *ownership.Tracker, sent clock.Instant, expires time.Time, left time.Duration) error {
	if l.replicas == nil {
		return nil
	}

	limit := limits.MaxConfirm(l.trustWindow(), limits.DefaultRenew(l.claim.TTL))
	if left > 0 {
		limit = min(limit, left) // A later confirmation could not revive the lease.
	}

	row := store.Lease{Name: l.claim.Name, Owner: t.Claim().Owner, Expires: expires, Left: left}
	return l.replicas.Await(ctx, replicas.Grant{Lease: row, Sent: sent, Limit: limit, Check: l.timeout()}, func(error) {})
}

// releaseUnconfirmed deletes the row of a grant that the replicas have not confirmed, and returns the error for
// TryAcquire. It does so even if ctx is canceled, because a deadline is the usual way to limit the wait for the replicas.
func releaseUnconfirmed(ctx context.Context, t *ownership.Tracker, why error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limits.MinRelease)
	defer cancel()

	_, err := t.TryRelease(ctx)
	if err == nil || errors.Is(err, store.ErrLost) {
		return why
	}
	return &store.UnavailableError{Op: "acquire", Unclear: true, Err: fmt.Errorf(
		"%w; releasing the row failed too, so call TryRelease or let the row expire", call.WithoutClass(why))}
}
