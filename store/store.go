package store

import (
	"context"
	"iter"
	"time"
)

// Lease is one row, which says who holds a name and until when. All times are by the store's clock.
type Lease struct {
	Name     string // as stored; if the collation ignores case, the spelling may differ from the claim's
	Owner    string
	Metadata string
	Acquired time.Time
	Renewed  time.Time
	Expires  time.Time

	// Left is the time that remained until Expires when the store responded, by the store's clock. It is zero if the
	// lease has expired, and is never negative.
	Left time.Duration

	// Token is the fencing token of a grant. It has a meaning only in the Lease that Acquire returns.
	Token uint64
}

// Result is the outcome of one claim of a batch.
type Result struct {
	Lease Lease
	Err   error
}

// Store keeps leases. The package documentation has the rules that an implementation must follow.
type Store interface {
	// Acquire grants the claim or refuses it with a [*HeldError]. The grant's Token is its fencing token.
	Acquire(ctx context.Context, c Claim) (Lease, error)

	// Renew extends the live leases of exactly these owners. If the error is nil, there is one Result for each claim,
	// in order. A Result whose Err matches [ErrLost] means that the lease has certainly ended. Its Lease is the row
	// that the name has now, or the zero Lease if there is none.
	Renew(ctx context.Context, claims []Claim) ([]Result, error)

	// Release deletes the rows of exactly these owners. It uses only the Name and the Owner of each claim. If the error
	// is nil, there is one Result for each claim, in order.
	//
	// A Result's Err is nil if the row was deleted while it was live. Otherwise Err matches [ErrLost]. In that case
	// Lease is the deleted row if that had expired, the row of another owner if there is one, or else the zero Lease.
	Release(ctx context.Context, claims []Claim) ([]Result, error)
}

// MaxBatch is the largest number of claims that Renew and Release take in one call.
const MaxBatch = 500

// Queuer is implemented by stores that keep next-waiter rows, so that waiting processes are served in order.
type Queuer interface {
	// Queues reports whether Acquire follows the package's rules for fair waiting. A wrapper returns what the store
	// inside it returns.
	Queues() bool
}

// Inspector is implemented by stores that let an operator look at leases and break them.
type Inspector interface {
	// Get returns the row under a name, expired or not, or [ErrNotFound].
	Get(ctx context.Context, name string) (Lease, error)

	// List yields the rows whose names start with prefix, ordered by the bytes of their names. It reads them in pages,
	// and keeps no query or transaction open between pages. The sequence ends after an error.
	List(ctx context.Context, prefix string) iter.Seq2[Lease, error]

	// Break takes a live lease away from its owner. It replaces the owner with its [BrokenOwner] and keeps the expiry
	// time. The holder's next renewal therefore finds the lease lost, and no other owner gets the name while the holder
	// may still trust it. Break returns the changed row, or [ErrNotFound] if no live row has exactly this name and
	// owner.
	Break(ctx context.Context, name, owner string) (Lease, error)
}

// Confirmer is implemented by stores that can check their replicas, so that a client trusts only leases that would
// survive a failover. A store that has the method Confirm but not Replicas is checked too.
type Confirmer interface {
	// Replicas returns how many replicas Confirm checks. If there are none, Confirm is not called.
	Replicas() int

	// Confirm checks every replica once, without waiting for replicas that are behind. For each lease, in order, it
	// returns the time until which every replica shows the name as held by the lease's owner. The zero time means that
	// some replica does not show the lease or did not respond. An error says which replica did not respond and why, and
	// the times are valid even then. A row that is missing on a replica never proves that a lease is lost.
	//
	// For a held lock, the Left of the given lease is what remains of its trust window. For a new grant, Left is zero.
	// Checks of new grants must leave enough connections for the checks of held locks.
	Confirm(ctx context.Context, leases []Lease) ([]time.Time, error)
}

// Adviser is implemented by stores that can suggest a better setup.
type Adviser interface {
	// Advice returns a suggestion, or "" if there is none. Package mutex logs it once.
	Advice() string
}

// Unwrapper is implemented by stores that wrap another one. Every wrapper should implement it, because a client finds the
// optional interfaces of the inner store through Unwrap.
//
// A wrapper that is neither an Unwrapper nor a [Confirmer] hides the inner store's replicas from the client. A store of
// this module that has replicas then refuses every lock with [ErrMisconfigured]. It can detect such a wrapper only if the
// wrapper passes on the context of Acquire, or one that derives from it.
//
// Calls of the optional interfaces bypass the wrapper. A wrapper that changes the names of locks must therefore implement
// them itself, instead of Unwrap.
//
// Handoffs, which handles need, pass through a wrapper only if it is a [Passer] too.
type Unwrapper interface{ Unwrap() Store }

// As returns the outermost store in st's chain of wrappers that implements T.
func As[T any](st Store) (T, bool) {
	for st != nil {
		if t, ok := st.(T); ok {
			return t, true
		}
		w, ok := st.(Unwrapper)
		if !ok {
			break
		}
		st = w.Unwrap()
	}
	var none T
	return none, false
}
