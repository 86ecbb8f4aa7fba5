package ownership

import (
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// Tracker sends the requests of one owner ID, and tracks what they may have written.
type Tracker struct {
	calls *call.Calls
	clk   *clock.Clock
	claim store.Claim
	limit time.Duration // the timeout of one call

	// UsefulFor is how long after its request a grant is still useful. If it is zero, Acquire always sends a new
	// request.
	UsefulFor time.Duration

	// Late is called when a hung Acquire returns after the ID was given up, and may have written a row. It should call
	// CleanUp, unless other trackers have the same owner ID, in which case the row may be theirs.
	Late func()

	// Heir is set if the row is borrowed from a handle. Every release then hands the row off to this claim instead of
	// deleting it, unless an operator has broken it.
	Heir *store.Claim

	// Predecessor is set if this ID takes its row over from another ID of the same client. It must have ended before
	// this one is cleaned up.
	Predecessor *Tracker

	releasing semaphore.Weighted // held while a Release is in flight

	hold time.Duration // Release's argument; written before the state becomes finishing, and read only then

	mu    sync.Mutex // never held across a call
	state ownerState
	last  *request // the latest request, until its result has been used
}

// New returns the tracker of the claim's owner ID. limit is the timeout for each call to the store.
func New(calls *call.Calls, clk *clock.Clock, claim store.Claim, limit time.Duration) *Tracker {
	return &Tracker{calls: calls, clk: clk, claim: claim, limit: limit, releasing: *semaphore.NewWeighted(1)}
}

// Claim returns the claim that the tracker requests.
func (t *Tracker) Claim() store.Claim { return t.claim }

// on reports events to the state machine, and returns the new state.
func (t *Tracker) on(events ...event) ownerState {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range events {
		t.state = t.state.on(e)
	}
	return t.state
}

func (t *Tracker) current() ownerState { return t.on() }

// Hold accepts the grant that Acquire has returned. From now on the row stays until Release, whatever late results
// arrive.
func (t *Tracker) Hold() { t.on(evHold) }

// Lose reports that the trust window has ended. The work may still be running, so the row stays until Release or until
// it expires.
func (t *Tracker) Lose() { t.on(evLose) }

// Gone reports that the store no longer has a row of this ID, so there is nothing to release.
func (t *Tracker) Gone() { t.on(evGone) }

// GiveUp ends the use of an ID that protects no work. It reports whether CleanUp may have something to delete: the row
// of the lock, or the next-waiter row.
func (t *Tracker) GiveUp() bool { return t.on(evEnd).needsCleanUp() }

// Wanted reports whether the ID may still be used for an Acquire.
func (t *Tracker) Wanted() bool { return t.current().phase == phaseWanted }

// Owes reports whether there may be a row that needs a Release.
func (t *Tracker) Owes() bool { return t.current().owes() }

// Doubtful reports whether a row of this ID may exist, now or later.
func (t *Tracker) Doubtful() bool {
	s := t.current()
	return s.doubtful() || s.release != settled
}
