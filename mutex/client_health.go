package mutex

import (
	"context"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// Health is a snapshot of the state of a client and its database, as returned by [Client.Health].
type Health struct {
	Store       error         // nil if the database responded, and ErrClosed if the client is closed
	Breaker     breaker.State // the state of the circuit breaker, or the zero State if there is none
	Held        int           // the number of held locks, including those that are draining (see [Config].Drain)
	AtRisk      int           // the number of held locks whose last renewal failed or is not confirmed
	LastRenewal time.Time     // when a renewal last succeeded, or the zero time if none has
}

// healthTimeout is how long Health waits for the store.
const healthTimeout = 2 * time.Second

// Health checks that the database is reachable, and reports the state of the client. It returns within two seconds, or
// earlier if ctx is canceled. Package mutex/health serves the result over HTTP.
//
// The check releases a lock that does not exist. That takes the same path as a real call, but changes nothing and needs
// no extra permission. It bypasses the circuit breaker, so it notices immediately when an outage is over.
func (c *Client) Health(ctx context.Context) Health {
	h := Health{Store: c.probeStore(ctx)}
	if c.breaker != nil {
		h.Breaker = c.breaker.State()
	}
	if at := c.renewedAt.Load(); at != 0 {
		h.LastRenewal = time.Unix(0, at)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	h.Held = len(c.held)
	for _, held := range c.held {
		if held.control.State().RenewErr != nil {
			h.AtRisk++
		}
	}
	if c.closed {
		h.Store = ErrClosed
	}
	return h
}

// probeStore returns nil if the store responds to a Release.
func (c *Client) probeStore(ctx context.Context) error {
	nothing := store.Claim{Name: "leasehold/health", Owner: store.NewOwner("health")}
	results, err := c.probes.Release(call.WithoutRow(ctx), healthTimeout, []store.Claim{nothing}, nil)
	if err == nil {
		err = results[0].Err
	}
	if errors.Is(err, store.ErrLost) {
		return nil // expected, because nothing was held
	}
	return progress.LeaseOnly(err)
}
