package ownership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// Cleaner deletes the rows of orphans. An orphan is an owner ID that the client has given up, but whose row may still
// exist or be written late, for example after an Unlock that timed out. Such a row would keep everybody else out until
// it expires, and with a minimum hold that can take hours.
type Cleaner struct {
	open  context.Context
	start func(task func())
	hurry chan struct{} // a value ends the pause before the next round of attempts

	mu        sync.Mutex // never held across a call to the store
	orphans   map[string]*orphan
	repairing bool // a goroutine is retrying the releases that have failed
}

type orphan struct {
	tracker *Tracker
	why     error     // why its last Release has failed, if it has
	expires time.Time // when its row expires, unless a late request writes it again
}

// NewCleaner returns the cleaner of a client. start runs a task on a goroutine of that client. When open is canceled,
// the cleaner makes a last round of attempts at once. That round also stops as soon as the store fails.
func NewCleaner(open context.Context, start func(task func())) *Cleaner {
	return &Cleaner{open: open, start: start, hurry: make(chan struct{}, 1), orphans: map[string]*orphan{}}
}

// GiveUp gives up an owner ID that protects no work, and deletes any row that it may have left. If that does not
// succeed within the given time, the cleaner continues in the background.
func (c *Cleaner) GiveUp(t *Tracker, within time.Duration) {
	var err error
	if t.GiveUp() {
		err = t.CleanUp(context.Background(), within)
	}
	c.Adopt(t, err)
}

// Adopt takes over an ID that has ended, if it may have left a row. why is the error of its last release. If that
// release has failed, the cleaner retries it for one TTL of the claim, which covers any minimum hold. The cleaner
// remembers the orphan for another TTL, because a delayed request may still write the row.
func (c *Cleaner) Adopt(t *Tracker, why error) {
	if !t.Doubtful() {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	checked := 0
	for owner, old := range c.orphans {
		if now.After(old.expires.Add(old.tracker.blocksFor())) {
			delete(c.orphans, owner)
		}
		checked++
		if checked == 8 { // only a few at a time, because there can be thousands after an outage
			break
		}
	}

	c.orphans[t.claim.Owner] = &orphan{tracker: t, why: why, expires: now.Add(t.blocksFor())}
	if t.current().release != settled && !c.repairing {
		c.repairing = true
		c.start(c.repair)
	}
}

// Clear is called with the owner of a row that was in the way of a request. If that owner is an orphan, Clear deletes
// its row, and reports whether that succeeded. The cleaner then forgets the orphan. So if a buggy store still shows the
// row, the client waits as for any other holder instead of deleting it again and again.
func (c *Cleaner) Clear(ctx context.Context, owner string, within time.Duration) bool {
	c.mu.Lock()
	o := c.orphans[owner]
	delete(c.orphans, owner)
	c.mu.Unlock()
	if o == nil {
		return false
	}

	err := o.tracker.CleanUp(ctx, within)
	if err != nil {
		c.Adopt(o.tracker, err)
	}
	return err == nil
}

// Has reports whether an owner is an orphan. Unlike Clear, it does not block.
func (c *Cleaner) Has(owner string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.orphans[owner] != nil
}

// Deletes reports whether an owner is an orphan whose row the cleaner wants to delete. That is not the case for a row
// that keeps a minimum hold, or that goes back to a handle.
func (c *Cleaner) Deletes(owner string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.orphans[owner]
	return o != nil && o.tracker.hold == 0 && o.tracker.Heir == nil
}

var errNoResponse = errors.New("no response yet")

// Errors returns an error for each row whose release is not confirmed, in random order.
func (c *Cleaner) Errors() (errs []error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, o := range c.unreleased() {
		why := cmp.Or(o.why, errNoResponse)
		errs = append(errs, fmt.Errorf("%q: the release is not confirmed: %w", jobs.LockName(o.tracker.claim.Name), why))
	}
	return errs
}

// AwaitsStore reports whether a release has failed because the store is unavailable, and is still being retried.
func (c *Cleaner) AwaitsStore() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.unreleased(), func(o *orphan) bool { return errors.Is(o.why, store.ErrUnavailable) })
}

// Hurry begins the next round of attempts now, for a process that waits only for them. It does not block.
func (c *Cleaner) Hurry() {
	select {
	case c.hurry <- struct{}{}:
	default:
	}
}

// unreleased returns the orphans whose last release has failed, in random order. It is called with mu held.
func (c *Cleaner) unreleased() (left []*orphan) {
	for _, o := range c.orphans {
		if o.tracker.current().release != settled && time.Now().Before(o.expires) {
			left = append(left, o)
		}
	}
	return left
}

// repairBackoff grows to a minute, because the retries for a minimum hold may go on for hours.
var repairBackoff = backoff.Policy{Min: 2 * time.Second, Max: time.Minute, Factor: 1.25}

// repair retries the releases that have failed, in rounds, until none is left.
func (c *Cleaner) repair() {
	for n := 0; ; n++ {
		select {
		case <-time.After(repairBackoff.Delay(n)):
		case <-c.hurry:
		case <-c.open.Done():
		}

		c.mu.Lock()
		left := c.unreleased()
		last := c.open.Err() != nil || len(left) == 0
		c.repairing = !last // if another release fails from now on, another repair begins
		c.mu.Unlock()

		c.repeat(left)
		if last {
			return
		}
	}
}

// repeat makes one attempt for each orphan, and stops if the store fails. The first attempt goes alone, so that an
// outage costs only one call per round. The others run concurrently so that they are batched, except for a Finish,
// which cannot be.
func (c *Cleaner) repeat(orphans []*orphan) {
	var attempts sync.WaitGroup
	var down atomic.Bool
	for some := range slices.Chunk(orphans, call.MaxCleanUps*store.MaxBatch) {
		for _, o := range some {
			switch {
			case down.Load():
			case o == orphans[0], o.tracker.current().release == finishing:
				c.attempt(o, &down)
			default:
				attempts.Go(func() { c.attempt(o, &down) })
			}
		}
		attempts.Wait()
	}
}

// attempt retries one release. It sets down if the error means that the other releases would fail too.
func (c *Cleaner) attempt(o *orphan, down *atomic.Bool) {
	err := o.tracker.CleanUp(context.Background(), 0)
	if err == nil {
		return
	}
	if failed, ok := errors.AsType[*store.UnavailableError](err); !ok || !failed.Busy {
		down.Store(true)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	o.why = err
}
