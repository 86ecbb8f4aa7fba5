package mutex

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/internal/client/tenure"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// attempt is one try to get a name from the store. It has three steps:
//
//  1. The tracker of the attempt's owner ID sends an Acquire.
//  2. [attempt.followUp] makes further calls, if the result needs any. It usually does not.
//  3. [attempt.review] decides whether a grant can become a guard.
type attempt struct {
	client  *Client
	tracker *tenure.Tracker
	timing  timing
	began   time.Time
	waits   bool          // if the Acquire is refused, it also tries to become the next waiter
	waited  time.Duration // how long the process had waited for the name when the attempt began

	// Client.mu guards these fields.
	call     limiter.Call // zero once the concurrency limiter knows the result, or if it does not count the attempt
	stop     func()       // cancels the current step
	canceled bool
}

// cancel ends the attempt early, because no caller waits for it any more. It is called with Client.mu held.
func (at *attempt) cancel() {
	at.canceled = true
	at.stop()
}

// run takes all three steps on the calling goroutine. A plain Lock does not come this way: [nameQueue.ask] starts its
// attempt without a goroutine.
func (at *attempt) run(ctx context.Context, unconfirmed func(why error)) tenure.Result {
	return at.review(at.followUp(ctx, at.acquire(ctx), unconfirmed))
}

func (at *attempt) acquire(ctx context.Context) tenure.Result {
	return at.tracker.Acquire(ctx, at.waits && at.client.nextWaiters, at.waited)
}

// needsFollowUp reports whether followUp has anything to do for this result.
func (at *attempt) needsFollowUp(res tenure.Result) bool {
	if res.Held != nil {
		return at.client.cleaner.Has(res.Held.Lease.Owner)
	}
	return res.Kind == tenure.Granted && at.client.replicas != nil
}

// followUp makes the calls that some results need. If the Acquire was refused because of a row that this client failed to
// delete earlier, followUp deletes that row and retries. After a grant, it waits until the replicas show the row. During
// that wait, it calls unconfirmed with the reason for the delay, with Client.mu held.
func (at *attempt) followUp(ctx context.Context, res tenure.Result, unconfirmed func(why error)) tenure.Result {
	c := at.client
	for res.Held != nil && c.cleaner.Clear(ctx, res.Held.Lease.Owner, at.timing.attempt()) {
		res = at.acquire(ctx)
	}
	if res.Kind != tenure.Granted || c.replicas == nil {
		return res
	}
	// The wait for the replicas puts no load on the store, and fewer requests would not shorten it. So it does not count
	// against the concurrency limit.
	c.mu.Lock()
	c.endRequest(&at.call, res)
	c.mu.Unlock()

	// If a replica lacked the row, another client could get the lock after a failover to that replica.
	claim, granted := at.tracker.Claim(), time.Now()
	res.Err = c.replicas.Await(ctx, replicas.Grant{
		Lease: store.Lease{Name: claim.Name, Owner: claim.Owner, Expires: res.Lease.Expires},
		Sent:  res.Sent, Limit: at.timing.confirm, Check: at.timing.attempt(),
	}, func(why error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		unconfirmed(why)
	})
	if res.Err != nil {
		res.Kind = tenure.Unusable
		return res
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limiter.Lag = time.Since(granted)
	return res
}

// review returns the final result of the attempt, and reports a failure to the hooks. If the result is Granted, the grant
// can become a guard.
func (at *attempt) review(res tenure.Result) tenure.Result {
	if res = at.rejectSlowGrant(res); res.Err != nil {
		res.Kind = kindOf(res.Err, res.Kind)
		claim := at.tracker.Claim()
		at.client.events.emit(evRefused, Event{Name: claim.Name, Owner: claim.Owner, Waited: at.waited + time.Since(at.began), Err: res.Err})
	}
	return res
}

// roundTrips is the minimum number of round trips that must fit into a TTL. Two of them must fit between a renewal and the
// end of the trust window.
const roundTrips = 4

// rejectSlowGrant makes a grant unusable if its trust window would end before its first renewal.
func (at *attempt) rejectSlowGrant(res tenure.Result) tenure.Result {
	t, took := at.timing, at.client.clk.Now().Since(res.Sent)
	if res.Kind == tenure.Granted && t.trust()-took < t.renew {
		res.Kind, res.Err = tenure.Unusable, &store.UnavailableError{Op: "acquire", Err: fmt.Errorf(
			"the grant took %v, too long for a TTL of %v; with a store this slow use at least %v",
			took.Round(time.Millisecond), t.ttl, (roundTrips * took).Round(time.Millisecond))}
	}
	return res
}

// kindOf returns the kind of a result with this error, or usual if the error does not decide it.
func kindOf(err error, usual tenure.Kind) tenure.Kind {
	switch {
	case errors.Is(err, ErrMisconfigured), errors.Is(err, ErrInvalid): // a replica can be misconfigured too
		return tenure.Fatal
	case errors.Is(err, breaker.ErrOpen):
		return tenure.Postponed
	}
	return usual
}

// newTracker creates a new owner ID for a name. line is the name of the waiting line if the name belongs to a large set.
func (c *Client) newTracker(name, line string, what queue.Claim, timing timing) *tenure.Tracker {
	claim := store.Claim{Name: name, Line: line, Owner: store.NewOwner(c.cfg.Instance), TTL: max(timing.ttl, what.MinHold), Metadata: what.Metadata}
	t := tenure.New(c.calls, c.clk, claim, timing.attempt())
	t.UsefulFor = timing.trust() - timing.renew
	within := timing.attempt()
	t.Late = func() { c.tasks.start(func() { c.releaseLateGrant(t, within) }) }
	return t
}

// releaseLateGrant deletes a row that was granted after its owner ID had been given up.
func (c *Client) releaseLateGrant(t *tenure.Tracker, within time.Duration) {
	call := c.beginCleanup()
	c.cleaner.GiveUp(t, within)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endCall(call, limiter.Untimed)
}
