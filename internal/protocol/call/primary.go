package call

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// PrimaryRow returns the row of a name as a write finds it, or the zero Lease if there is none.
//
// A Get may be served by a replica that is behind, for example through a proxy that balances reads. So PrimaryRow renews an
// owner that has never existed. That statement changes nothing, but only a primary accepts it, and its result has the row.
//
// The same request renews the witnesses, and PrimaryRow fails unless it has committed their renewal. Without a witness, the
// row may come from a former primary that can no longer commit.
func (c *Calls) PrimaryRow(
	ctx context.Context, timeout time.Duration, name string, witnesses ...store.Claim,
) (store.Lease, error) {
	results, err := c.Renew(ctx, timeout, append([]store.Claim{claimOfNobody(name)}, witnesses...), nil)
	if err != nil {
		return store.Lease{}, WithoutEffect(err)
	}

	for i, r := range results {
		switch lost := errors.Is(r.Err, store.ErrLost); {
		case lost && i > 0:
			return store.Lease{}, &store.UnavailableError{Op: "renew", Err: errWitnessGone}
		case !lost && r.Err != nil:
			return store.Lease{}, WithoutEffect(r.Err)
		}
	}
	return results[0].Lease, nil
}

// PrimaryRows is like [Calls.PrimaryRow] for up to [store.MaxBatch] names, which may be those of records. The Lease is also
// zero for a name that the store could not read.
func (c *Calls) PrimaryRows(ctx context.Context, timeout time.Duration, names []string) ([]store.Lease, error) {
	claims := make([]store.Claim, len(names))
	for i, name := range names {
		claims[i] = claimOfNobody(name)
		claims[i].Record = true
	}

	results, err := c.Renew(ctx, timeout, claims, nil)
	if err != nil {
		return nil, WithoutEffect(err)
	}

	rows := make([]store.Lease, len(results))
	for i, r := range results {
		if errors.Is(r.Err, store.ErrLost) {
			rows[i] = r.Lease
		}
	}
	return rows, nil
}

// claimOfNobody returns a claim whose owner has never existed. Stores adapt their pools to the TTLs that they see, so it
// has the default one.
func claimOfNobody(name string) store.Claim {
	return store.Claim{Name: name, Owner: store.NewOwner("nobody"), TTL: 30 * time.Second}
}

// NewWitness returns the claim for a short-lived row that protects nothing. Writing it proves that a node can commit.
func NewWitness(ttl time.Duration) store.Claim {
	owner := store.NewOwner("witness")
	return store.Claim{Name: "leasehold/" + owner, Owner: owner, TTL: ttl}
}

// IsWitness reports whether a claim comes from [NewWitness]. A wrapper may have put a prefix before its name.
func IsWitness(c store.Claim) bool {
	return strings.HasPrefix(c.Owner, "witness/") && strings.HasSuffix(c.Name, c.Owner)
}

var errWitnessGone = errors.New("a row that was just written is gone, perhaps because of a failover")

// WithoutEffect removes [store.ErrUnclear] from the error of a request that cannot have changed the caller's lock.
func WithoutEffect(err error) error {
	if down, ok := errors.AsType[*store.UnavailableError](err); ok && down.Unclear {
		certain := *down
		certain.Unclear = false
		return &certain
	}
	return err
}

// Only returns the result of a batch that has one claim.
func Only(results []store.Result, err error) (store.Lease, error) {
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}
