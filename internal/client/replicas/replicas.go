// Package replicas keeps a lock safe across a failover of asynchronous replicas (the survive-failover rule).
//
// Such a failover can lose writes that the primary has acknowledged, including the row that says who holds a lock. If a
// store has replicas, a grant or a renewal therefore counts only when it is confirmed, which means that every replica
// shows it.
//
// A caller of Lock waits for that confirmation in [Follower.Await]. A renewal does not wait. For example, suppose that
// a renewal is sent at 10 s and that the replicas lag by 2 s. The lock keeps its old trust window until a check at
// about 12 s finds the new expiry on all replicas. From then on, the trust window counts from 10 s. If the replicas
// never show the renewal, the old window runs out, and the guard's own timer ends the lock.
package replicas

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// Follower checks the replicas for one client.
//
// It checks each batch of renewals separately. With one check for the whole client, a slow check for a long lease could
// make a short lease run out.
type Follower struct {
	clk      *clock.Clock
	grants   *grantChecks
	renewals *call.Replicas // separate from grants, so that acquisitions cannot use up the calls that held locks need
	running  sync.WaitGroup // checks of renewals

	mu     sync.Mutex // not held during a check, nor while Confirmed or Failed of a Target runs
	closed bool
	groups map[int]*group // keyed by the bit length of the renewal interval, as in package heartbeat
}

// New returns a Follower for the store's replicas, or nil if it has none.
func New(st store.Store, clk *clock.Clock) *Follower {
	c := call.ConfirmerOf(st)
	if c == nil {
		return nil
	}
	return NewFollower(c, clk)
}

// NewFollower returns a follower that asks c.
func NewFollower(c call.Confirmer, clk *clock.Clock) *Follower {
	grants := &grantChecks{replicas: call.NewReplicas(c), flying: semaphore.NewWeighted(maxGrantChecks)}
	return &Follower{clk: clk, grants: grants, renewals: call.NewReplicas(c), groups: map[int]*group{}}
}

const (
	minPause   = 50 * time.Millisecond // the shortest backoff between two checks of the same leases
	maxPause   = time.Second
	pauseShare = 8 // the pause is 1/8 of the time for which a lease has been unconfirmed
)

// pauseAfter returns the backoff before the next check of a write that has been unconfirmed for this long.
func pauseAfter(unconfirmed time.Duration) time.Duration {
	return min(max(unconfirmed/pauseShare, minPause), maxPause)
}

// covers reports whether a replica that shows the expiry shown has the write that set the expiry expires. A later
// expiry counts too, because the replica then has that write and a newer one.
func covers(shown, expires time.Time) bool {
	return !shown.IsZero() && !expires.IsZero() && !shown.Before(expires)
}

// ErrNotConfirmed is documented in package mutex.
var ErrNotConfirmed = errors.New("not confirmed by the replicas")

var errBehind = errors.New("they do not show it yet")

// notConfirmed returns an error whose only class is ErrUnavailable, even if the replica's error has another class. A
// replica proves nothing about a lease. For example, a replica that lacks the table may just be lagging.
func notConfirmed(after time.Duration, why error) error {
	return &store.UnavailableError{Op: "confirm", Err: fmt.Errorf("%w within %v of the request: %w",
		ErrNotConfirmed, after.Round(time.Millisecond), call.WithoutClass(why))}
}
