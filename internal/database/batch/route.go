package batch

import (
	"cmp"
	"context"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// Route continues a store's Acquire or Release after its first batched statement. A is the response of that statement
// for one claim, and T is the result of the operation.
type Route[A, T any] struct {
	// Settle returns the result if the response is a plain success, such as the grant of a free name. It must not block.
	Settle func(store.Claim, A) (T, bool)

	// Resume handles everything else: an error, a refusal, or a row that needs another statement. It may block. The store's
	// own blocking method continues with the same function, so both ways have the same results.
	Resume func(context.Context, store.Claim, A, error) (T, error)
}

// Complete ends a call with the outcome of its first statement. It does not block, and starts a goroutine only if the
// outcome is not a plain success.
func (r *Route[A, T]) Complete(c *call.Call[T], response A, err error) {
	if err == nil {
		if result, ok := r.Settle(c.Claims[0], response); ok {
			c.Succeed(result)
			return
		}
	}
	r.resume(c, response, err)
}

// resume is a function of its own so that the response moves to the heap only when a goroutine needs it.
func (r *Route[A, T]) resume(c *call.Call[T], response A, err error) {
	c.Go(func(ctx context.Context) (T, error) { return r.Resume(ctx, c.Claims[0], response, err) })
}

// FinalAcquire and FinalRelease are the routes for a store whose first statement always decides the claim.
var (
	FinalAcquire = Route[store.Result, store.Lease]{
		Settle: func(_ store.Claim, r store.Result) (store.Lease, bool) { return r.Lease, r.Err == nil },
		Resume: func(_ context.Context, _ store.Claim, r store.Result, err error) (store.Lease, error) {
			return r.Lease, cmp.Or(err, r.Err)
		},
	}
	FinalRelease = Route[store.Result, []store.Result]{
		Settle: func(_ store.Claim, r store.Result) ([]store.Result, bool) { return []store.Result{r}, r.Err == nil },
		Resume: func(_ context.Context, _ store.Claim, r store.Result, err error) ([]store.Result, error) {
			if err != nil {
				return nil, err
			}
			return []store.Result{r}, nil
		},
	}
)

// NewStarter returns a starter for st. It passes the two calls of an uncontended lock to acquire and release: the first
// attempt to get a name, and the release of a single claim. Both functions get only valid claims. All other calls will
// probably need several steps, so they go to the methods of st.
func NewStarter(st store.Store, acquire func(*call.Acquisition), release func(*call.Batch)) call.Starter {
	return call.Starter{
		Acquire: func(c *call.Acquisition) {
			if claim := &c.Claims[0]; claim.Predecessor == "" && !IsPoll(*claim) && claim.Validate() == nil {
				acquire(c)
			} else {
				call.RunAcquire(c, st)
			}
		},
		Release: func(c *call.Batch) {
			if len(c.Claims) == 1 && c.Claims[0].ValidateKey() == nil {
				release(c)
			} else {
				call.RunRelease(c, st)
			}
		},
	}
}
