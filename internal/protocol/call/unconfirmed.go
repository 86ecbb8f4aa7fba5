package call

import (
	"context"

	"github.com/aaravsoft/leasehold/store"
)

// A client finds the replicas of its store through the Unwrap method of each wrapper. If a wrapper lacks that method, the
// client cannot know that there are replicas, but the store knows. So a client that has found no replicas says so in the
// context of each Acquire, and a store that has replicas then refuses the call.
//
// The store cannot check the replicas for the client, because the client also needs them for every renewal.

type unconfirmedKey struct{}

// unconfirmed is a store in which the client has found no replicas.
type unconfirmed struct{ store.Store }

func (u unconfirmed) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return u.Store.Acquire(context.WithValue(ctx, unconfirmedKey{}, true), c)
}

// RefuseUnconfirmed returns an error if st has replicas, but the client that has called its Acquire cannot find them.
func RefuseUnconfirmed(ctx context.Context, st store.Confirmer) error {
	if st.Replicas() == 0 || ctx.Value(unconfirmedKey{}) == nil {
		return nil
	}
	return &store.MisconfiguredError{
		Remedy: "a wrapper hides the store's replicas from the client, so a lock could have two holders after a failover: " +
			"give each wrapper the method Unwrap() store.Store, or implement store.Confirmer if it changes the names of locks",
	}
}
