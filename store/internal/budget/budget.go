package budget

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// Priority orders the calls that wait for a connection. A greater value is served first.
type Priority int

// The priorities.
const (
	Ordinary Priority = iota // acquisitions, polls, the sweep and reads
	Releasing
	Renewing
)

// Call describes a call that needs a connection.
type Call struct {
	Priority Priority

	// Read marks an ordinary call that is a read or an operator's command. It has the same priority as an acquisition, so
	// that neither starves the other.
	Read bool

	// WaitsForRow marks a statement for a row that another session has locked. It hangs although the server is not slow.
	// The store must limit the number of such calls.
	WaitsForRow bool
}

// Config connects a [Budget] to a pool.
type Config struct {
	// NotRenewals limits all calls except renewals, and Ordinary limits acquisitions and reads, so that a full pool has
	// connections left for held locks. Each limit is at least one.
	NotRenewals, Ordinary int

	// Check is called before a call takes another connection because the calls that began until the given time are overdue.
	// It should keep the pool from handing out a dead connection, because a stall gets only one probe.
	Check func(began time.Time)

	// Trim closes idle connections until the pool has only keep connections. It reports whether the pool still has more,
	// or is opening more. The budget then calls it again after a [Period].
	Trim func(keep int) (more bool)
}

// Budget admits the calls of one pool. It is safe for concurrent use.
type Budget struct {
	config                Config
	notRenewals, ordinary *semaphore.Weighted
	reviews               sync.WaitGroup

	mu        sync.Mutex
	usage     usage
	waiting   []*Turn     // by priority, and then in order of arrival
	admitter  *time.Timer // calls admit
	reviewer  *time.Timer // calls review
	reviewing bool        // reviewer is running; an idle store has no timer
	closed    bool
}

// Turn is the permission of one call to use a connection.
type Turn struct {
	Call

	arrived     time.Time
	longestWait time.Duration // for connections that hang
	admitted    chan struct{} // closed when a waiting call may start

	started time.Time
	why     reason
	behind  time.Time // when the newest of the overdue calls began, unless why is fits
}

// Waited returns how long the call has waited for other calls.
func (t *Turn) Waited() time.Duration { return t.started.Sub(t.arrived) }

// New returns a Budget of one connection.
func New(cfg Config) *Budget {
	b := &Budget{config: cfg, usage: usage{size: 1}}
	b.notRenewals, b.ordinary = semaphore.NewWeighted(int64(max(1, cfg.NotRenewals))), semaphore.NewWeighted(int64(max(1, cfg.Ordinary)))
	b.admitter = time.AfterFunc(time.Hour, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.admit()
	})
	b.reviewer = time.AfterFunc(time.Hour, b.review)
	b.admitter.Stop()
	b.reviewer.Stop()
	return b
}

// Enter waits until a call may take a connection. It fails only if ctx is canceled. Otherwise the caller must call
// [Budget.Leave] after it has returned the connection to the pool.
func (b *Budget) Enter(ctx context.Context, c Call) (*Turn, error) {
	if !b.takeShare(ctx, c.Priority) {
		return nil, Crowded(ctx)
	}
	t := &Turn{Call: c, arrived: time.Now(), longestWait: LongStall}
	if deadline, ok := ctx.Deadline(); ok {
		t.longestWait = min(LongStall, deadline.Sub(t.arrived)/2)
	}
	if !b.wait(t, ctx.Done()) {
		b.returnShare(c.Priority)
		return nil, Crowded(ctx)
	}
	if t.why != fits {
		b.config.Check(t.behind)
	}
	return t, nil
}

// Crowded returns the error of a call whose context was canceled while all the connections that it may use were busy.
func Crowded(ctx context.Context) error {
	return fmt.Errorf("%w while other calls used the connections", ctx.Err())
}

// Leave ends a turn. claims is the number of claims that the statement has carried, if any, and err is its error.
func (b *Budget) Leave(t *Turn, claims int, err error) {
	served := 0
	if err == nil {
		served = max(1, claims)
	}
	defer b.returnShare(t.Priority)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage.end(t, served, len(b.waiting), time.Now())
	b.admit()
}

func (b *Budget) takeShare(ctx context.Context, p Priority) bool {
	if p == Ordinary && b.ordinary.Acquire(ctx, 1) != nil {
		return false
	}
	taken := p == Renewing || b.notRenewals.Acquire(ctx, 1) == nil
	if !taken && p == Ordinary {
		b.ordinary.Release(1)
	}
	return taken
}

func (b *Budget) returnShare(p Priority) {
	if p != Renewing {
		b.notRenewals.Release(1)
	}
	if p == Ordinary {
		b.ordinary.Release(1)
	}
}

// wait reports whether the turn has started before canceled was closed.
func (b *Budget) wait(t *Turn, canceled <-chan struct{}) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scheduleReview()
	t.admitted = make(chan struct{})
	at := len(b.waiting)
	for at > 0 && b.waiting[at-1].Priority < t.Priority {
		at--
	}
	b.waiting = slices.Insert(b.waiting, at, t)
	b.admit()

	b.mu.Unlock()
	select {
	case <-t.admitted:
	case <-canceled:
	}
	b.mu.Lock()

	b.waiting = slices.DeleteFunc(b.waiting, func(w *Turn) bool { return w == t })
	return !t.started.IsZero()
}

// admit starts the calls that are due, and sets the timer for the next one. b.mu must be held.
func (b *Budget) admit() {
	now := time.Now()
	var next time.Time
	b.waiting = slices.DeleteFunc(b.waiting, func(t *Turn) (started bool) {
		at, why := b.usage.due(t)
		switch {
		case b.closed:
			why = fits
		case why == never:
			return false
		case at.After(now):
			if next.IsZero() || at.Before(next) {
				next = at
			}
			return false
		}
		b.usage.start(t, why, now)
		close(t.admitted)
		return true
	})
	if next.IsZero() {
		b.admitter.Stop()
	} else {
		b.admitter.Reset(next.Sub(now))
	}
}

// scheduleReview starts a period, unless one is running. b.mu must be held.
func (b *Budget) scheduleReview() {
	if !b.reviewing && !b.closed {
		b.reviewing = true
		b.reviewer.Reset(Period)
	}
}

// review ends a period, and lets the pool close its surplus.
func (b *Budget) review() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	b.reviewing = false
	keep := b.usage.shrink(time.Now())
	if keep > 1 || len(b.usage.running) > 0 {
		b.scheduleReview()
	}
	b.reviews.Go(func() {
		if b.config.Trim(keep) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.scheduleReview()
		}
	})
}

// KeepSurplus prevents all reviews, so that a test on a real server can count on its idle connections. Call it before the
// first Enter.
func (b *Budget) KeepSurplus() { b.reviewing = true }

// Close stops the timers, and admits all calls from now on, so that they get the error of the closed pool.
func (b *Budget) Close() {
	defer b.reviews.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.reviewer.Stop()
	b.admit()
}
