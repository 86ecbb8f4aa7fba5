package mutex

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

// guardRig is a guard with a client and a store. The TTL is 3 s and Margin is 300 ms, so the trust window ends 2.7 s
// after the request. Renewals always fail, so that only the test extends the trust window. The test also chooses the
// responses to releases.
type guardRig struct {
	t     *testing.T
	g     *Guard
	h     *heldLock
	start time.Time

	mu        sync.Mutex
	suspended time.Duration
	step      time.Duration
	events    []eventKind // Lost and Released, in order
	losses    []*LostError
	releases  []error                        // the errors that the hook Released got
	responses []func() (store.Result, error) // the responses to the next Releases; after these, Releases succeed
	sent      int                            // number of Releases
	ctxAtSend error                          // the cause of the guard's context when the first Release was sent
	wg        waiting
}

const guardTrust = 2700 * time.Millisecond

// guardSetup contains the settings of a guardRig.
type guardSetup struct {
	name    string
	cfg     Config
	options []Option
	clock   func() clock.Instant
}

func newGuardRig(t *testing.T, parent context.Context, change ...func(*guardSetup)) *guardRig {
	t.Helper()
	r := &guardRig{t: t, start: time.Now()}
	s := guardSetup{name: "job", cfg: Config{TTL: 3 * time.Second, Renew: time.Second, NoBreaker: true}, clock: r.clock}
	s.cfg.Hooks = Hooks{
		Lost: func(e Event) {
			r.mu.Lock()
			defer r.mu.Unlock()
			lost, _ := errors.AsType[*LostError](e.Err)
			r.losses, r.events = append(r.losses, lost), append(r.events, evLost)
		},
		Released: func(e Event) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.releases, r.events = append(r.releases, e.Err), append(r.events, evReleased)
		},
	}
	for _, c := range change {
		c(&s)
	}
	c, err := newClient(&scripted{r}, s.cfg, s.clock)
	require.NoError(t, err)
	r.wg = waiting{c}
	r.g, err = c.Lock(parent, s.name, s.options...)
	require.NoError(t, err)
	r.h = heldLockOf(c, r.g)
	t.Cleanup(r.wg.Wait)
	t.Cleanup(func() { _ = r.g.Unlock() })
	return r
}

// heldLockOf returns the client's side of a guard, or nil if it is no longer held.
func heldLockOf(c *Client, g *Guard) *heldLock {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.held {
		if h.tracker.Claim().Owner == g.Owner() {
			return h
		}
	}
	return nil
}

// waiting waits until all background work is done.
type waiting struct{ c *Client }

func (w waiting) Wait() {
	_ = w.c.tasks.wait(context.Background())
	_ = w.c.events.queue.Wait(context.Background())
}

// scripted is the store of a guardRig.
type scripted struct {
	r *guardRig
}

// ownRow stands for the guard's own row in a response.
var ownRow = store.Lease{Owner: "own"}

func (s *scripted) Acquire(_ context.Context, c store.Claim) (store.Lease, error) {
	return store.Lease{Name: c.Name, Owner: c.Owner, Token: 7}, nil
}

func (s *scripted) Renew(context.Context, []store.Claim) ([]store.Result, error) {
	return nil, downError(errDown)
}

func (s *scripted) Release(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	r := s.r
	r.mu.Lock()
	if r.sent++; r.sent == 1 && r.g != nil {
		r.ctxAtSend = context.Cause(r.g.Context())
	}
	respond := func() (store.Result, error) { return store.Result{}, nil }
	if len(r.responses) > 0 {
		respond, r.responses = r.responses[0], r.responses[1:]
	}
	r.mu.Unlock()
	res, err := respond()
	if res.Lease.Owner == ownRow.Owner {
		res.Lease.Owner = claims[0].Owner
	}
	return []store.Result{res}, err
}

func (r *guardRig) Raise(sent clock.Instant) { r.h.control.Report(clock.Stamp(nil, sent), nil) }
func (r *guardRig) Close()                   { r.h.control.Close() }
func (r *guardRig) Lose(why Reason, err error) {
	r.h.control.Report(guard.Now(), &LostError{Reason: why, Err: err})
}
func (r *guardRig) at() time.Duration     { return time.Since(r.start) }
func (r *guardRig) doneAt() time.Duration { <-r.g.Context().Done(); return r.at() }

func (r *guardRig) clock() clock.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Duration(time.Now().UnixNano())
	return clock.Instant{Mono: now, Suspended: r.suspended, Wall: now + r.suspended + r.step}
}

func (r *guardRig) move(suspend, step time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspended += suspend
	r.step += step
}

// renewing reports whether the lock is still being renewed.
func (r *guardRig) renewing() bool {
	return r.h.control.State().NeedsRenewal()
}

// seen returns the numbers of calls of Lost and Released.
func (r *guardRig) seen() (losses, released int) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.losses), len(r.releases)
}

func fails(unclear bool) func() (store.Result, error) {
	return func() (store.Result, error) {
		return store.Result{}, &store.UnavailableError{Op: "release", Unclear: unclear, Err: errDown}
	}
}

func says(row store.Lease) func() (store.Result, error) {
	return func() (store.Result, error) { return store.Result{Lease: row, Err: store.ErrLost}, nil }
}

// classesOf returns the number of classes that an error has.
func classesOf(err error) (n int) {
	for _, class := range []error{
		store.ErrHeld, store.ErrLost, store.ErrUnavailable, store.ErrInvalid, store.ErrMisconfigured, store.ErrNotFound,
	} {
		if errors.Is(err, class) {
			n++
		}
	}
	return n
}
