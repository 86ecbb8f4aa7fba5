package batch

import (
	"cmp"
	"context"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// NewStarter returns a starter for st. It passes the two calls of an uncontended lock to startAcquire and startRelease: the
// first attempt to get a name, and the release of a single claim. Both functions get only valid claims. All other calls
// will probably need several steps, so they go to the methods of st.
func NewStarter(st store.Store, startAcquire func(*call.Acquisition), startRelease func(*call.Batch)) call.Starter {
	return call.Starter{
		StartAcquire: func(c *call.Acquisition) {
			claim := &c.Claims[0]
			firstAttempt := claim.Predecessor == "" && !IsPoll(*claim)
			if firstAttempt && claim.Validate() == nil {
				startAcquire(c)
			} else {
				call.RunAcquire(c, st)
			}
		},
		StartRelease: func(c *call.Batch) {
			if len(c.Claims) == 1 && c.Claims[0].ValidateKey() == nil {
				startRelease(c)
			} else {
				call.RunRelease(c, st)
			}
		},
	}
}

// Resume continues a call whose first statement has not succeeded outright. resume gets the outcome of that statement on a
// new goroutine, so it may send further ones. A store's blocking method continues with the same function, so that both ways
// into the store have the same results.
func Resume[A, T any](
	c *call.Call[T], resume func(context.Context, store.Claim, A, error) (T, error), response A, err error,
) {
	c.Go(func(ctx context.Context) (T, error) { return resume(ctx, c.Claims[0], response, err) })
}

// EndAcquire ends an Acquire that never needs a second statement. err is the error of the whole statement.
func EndAcquire(c *call.Acquisition, r store.Result, err error) {
	err = cmp.Or(err, r.Err)
	if err != nil {
		c.Fail(err)
	} else {
		c.Succeed(r.Lease)
	}
}

// EndRelease is like [EndAcquire], for a Release.
func EndRelease(c *call.Batch, r store.Result, err error) {
	switch results := []store.Result{r}; {
	case err != nil:
		c.Fail(err)
	case r.Err != nil: // examining an error needs a goroutine, as in [call.Call.Fail]
		c.Go(func(context.Context) ([]store.Result, error) { return results, nil })
	default:
		c.Succeed(results)
	}
}
