package call

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Confirmer is the part of [store.Confirmer] that a store needs to have its replicas checked.
type Confirmer interface {
	Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error)
}

// ConfirmerOf returns what checks the replicas of st, or nil if there are none.
func ConfirmerOf(st store.Store) Confirmer {
	c, _ := store.As[Confirmer](st)
	counter, counts := c.(store.Confirmer)
	older, tells := c.(interface{ Confirms() bool })
	// A check that is skipped by mistake can let two holders in, so any doubt means "check". The two methods can
	// disagree: a wrapper may define one, and get the other from a store that it embeds.
	if !counts && !tells || counts && counter.Replicas() > 0 || tells && older.Confirms() {
		return c
	}
	return nil
}

// Replicas makes the calls of one client to the replicas of its store. They are a separate kind.
type Replicas struct {
	confirmer Confirmer
	checks    hungCallLimiter
}

// NewReplicas returns the calls of one client to its replicas.
func NewReplicas(c Confirmer) *Replicas { return &Replicas{confirmer: c} }

// Confirm asks the replicas once, for at most limit. It returns one time for each lease, even with an error: if some
// replicas have answered, their times are valid. The answer of a stranded call is dropped, because the next one is
// more recent. The caller must not change the leases afterwards.
func (r *Replicas) Confirm(ctx context.Context, limit time.Duration, leases []store.Lease) ([]time.Time, error) {
	shown, err := do(ctx, &r.checks, "confirm", min(limit, limits.MaxCall), func(ctx context.Context) ([]time.Time, error) {
		shown, err := r.confirmer.Confirm(ctx, leases)
		if len(shown) != len(leases) {
			return nil, errors.Join(err, notSent("confirm", fmt.Errorf("the store gave %d times for %d leases", len(shown), len(leases))))
		}
		return shown, err
	}, nil)
	if shown == nil {
		shown = make([]time.Time, len(leases))
	}
	return shown, err
}
