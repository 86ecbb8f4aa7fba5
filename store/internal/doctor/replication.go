package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// confirmTimeout is the default of ConfirmTimeout in package mutex.
var confirmTimeout = limits.MaxConfirm(
	limits.DefaultTTL-limits.DefaultMargin(limits.DefaultTTL),
	limits.DefaultRenew(limits.DefaultTTL),
)

// replication returns the step that waits for the store's replicas, or no step if it has none.
func (t Target) replication() []Step {
	confirmer := call.ConfirmerOf(t.Store)
	if confirmer == nil {
		return nil
	}

	replicas := call.NewReplicas(confirmer)
	return []Step{{
		Check:  "replication",
		Proves: "all replicas confirm a grant in time",
		Try:    func(ctx context.Context, s *Scratch) error { return confirmGrant(ctx, s, replicas) },
	}}
}

// confirmGrant follows the rules of a client. The time counts from the request, a check that fails is repeated, and one
// that hangs leaves time for another.
func confirmGrant(ctx context.Context, s *Scratch, replicas *call.Replicas) error {
	waiting, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	l, err := s.Grant(ctx, s.Claim())
	if err != nil {
		return err
	}

	l.Left = 0 // this marks a new grant, whose checks leave a connection to those of held locks

	why := errors.New("at least one of them does not show it")
	for waiting.Err() == nil {
		shown, err := replicas.Confirm(waiting, confirmTimeout/2, []store.Lease{l})
		if !shown[0].Before(l.Expires) {
			return nil
		}
		if err != nil && waiting.Err() == nil {
			why = err
		}

		backoff.Sleep(waiting, limits.ShortestPause)
	}

	return &servererr.AdviceError{
		Err:    fmt.Errorf("the replicas have not confirmed a grant within %v: %s", confirmTimeout, why.Error()),
		Remedy: "check that each replica follows this primary, and that its replication is neither paused nor delayed",
	}
}
