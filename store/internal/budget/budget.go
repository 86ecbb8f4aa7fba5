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

	// Read marks an ordinary call that is a read or an operator's command. Reads and acquisitions take turns, so that
	// neither starves the other. See [Enqueue].
	Read bool

	// WaitsForRow marks a statement for a row that another session has locked. It hangs although the server is not slow.
	// The store must limit the number of such calls.
	WaitsForRow bool
}

// MinOrdinary is the smallest [Config.Ordinary] with which acquisitions get past a dead connection.
const MinOrdinary = 2

// Config connects a [Budget] to a pool.
type Config struct {
	// NotRenewals limits all calls except renewals, and Ordinary limits acquisitions and reads, so that a full pool has
	// connections left for held locks. Each limit is at least one.
	NotRenewals int
	Ordinary    int

	// Check is called before a call takes another connection because the calls that began until the given time are overdue.
	// It should keep the pool from handing out a dead connection, because a stall gets only one probe.
	Check func(began time.Time)

	// Trim closes idle connections until the pool has only keep connections. It reports whether the pool still has more,
	// or is opening more. The budget then calls it again after a [Period].
	Trim func(keep int) (more bool)
}

// Budget admits the calls of one pool. It is safe for concurrent use.
type Budget struct {
	config  Config
	shares  [3]*semaphore.Weighted // of reads, of all ordinary calls, and of all calls except renewals
	reviews sync.WaitGroup

	mu        sync.Mutex
	usage     usage
	waiting   []*Permit   // in the order of Enqueue
	admitter  *time.Timer // calls admit
	reviewer  *time.Timer // calls review
	reviewing bool        // reviewer is running; an idle store has no timer
	closed    bool
}

// Permit allows one call to use a connection.
type Permit struct {
	Call

	// Granted is set by the caller before [Budget.Leave] if its statement has granted a lock. That proves that the server
	// commits.
	Granted bool

	arrived     time.Time
	longestWait time.Duration // for connections that hang
	admitted    chan struct{} // closed when a waiting call may start

	started time.Time
	why     reason
	behind  time.Time // the argument for Config.Check, or zero if no call is overdue
}

// Waited returns how long the call has waited for other calls.
func (p *Permit) Waited() time.Duration { return p.started.Sub(p.arrived) }

// New returns a Budget of one connection.
func New(cfg Config) *Budget {
	b := &Budget{config: cfg, usage: usage{size: 1}}
	reads := cfg.Ordinary - 1 // however many reads there are, they leave room for an acquisition
	for i, size := range []int{reads, cfg.Ordinary, cfg.NotRenewals} {
		b.shares[i] = semaphore.NewWeighted(int64(max(1, size)))
	}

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
func (b *Budget) Enter(ctx context.Context, c Call) (*Permit, error) {
	taken := takeShares(ctx, b.sharesOf(c))
	if !taken {
		return nil, Crowded(ctx)
	}

	p := &Permit{Call: c, arrived: time.Now(), longestWait: LongStall}
	if deadline, ok := ctx.Deadline(); ok {
		p.longestWait = min(LongStall, deadline.Sub(p.arrived)/2)
	}

	started := b.wait(p, ctx.Done())
	if !started {
		returnShares(b.sharesOf(c))
		return nil, Crowded(ctx)
	}

	if !p.behind.IsZero() {
		b.config.Check(p.behind)
	}
	return p, nil
}

// Crowded returns the error of a call whose context was canceled while all the connections that it may use were busy.
func Crowded(ctx context.Context) error {
	return fmt.Errorf("%w while other calls used the connections", ctx.Err())
}

// Leave returns a permit. claims is the number of claims that the statement has carried, if any, and err is its error.
func (b *Budget) Leave(p *Permit, claims int, err error) {
	defer returnShares(b.sharesOf(p.Call))

	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage.end(p, claims, err, len(b.waiting), time.Now())
	b.admit()
}

// sharesOf returns the limits that apply to a call, with the narrowest first.
func (b *Budget) sharesOf(c Call) []*semaphore.Weighted {
	switch {
	case c.Read:
		return b.shares[:]
	case c.Priority == Ordinary:
		return b.shares[1:]
	case c.Priority == Releasing:
		return b.shares[2:]
	}
	return nil
}

func takeShares(ctx context.Context, shares []*semaphore.Weighted) bool {
	for i, share := range shares {
		err := share.Acquire(ctx, 1)
		if err != nil {
			returnShares(shares[:i])
			return false
		}
	}
	return true
}

func returnShares(shares []*semaphore.Weighted) {
	for _, share := range slices.Backward(shares) {
		share.Release(1)
	}
}

// Enqueue adds w to a queue for connections, by priority and then in order of arrival.
//
// The exception is that an acquisition overtakes all reads but the first. Reads are not batched, so their queue can
// grow as long as their deadline, and every acquisition behind it would time out.
func Enqueue[W any](queue []W, w W, callOf func(W) Call) []W {
	c := callOf(w)
	firstRead := slices.IndexFunc(queue, func(w W) bool { return callOf(w).Read })
	at := len(queue)
	for ; at > 0; at-- {
		ahead := callOf(queue[at-1])
		overtakesRead := !c.Read && ahead.Read && at-1 != firstRead
		if ahead.Priority >= c.Priority && !overtakesRead {
			break
		}
	}
	return slices.Insert(queue, at, w)
}

// wait reports whether the permit was given before canceled was closed.
func (b *Budget) wait(p *Permit, canceled <-chan struct{}) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.scheduleReview()
	p.admitted = make(chan struct{})
	b.waiting = Enqueue(b.waiting, p, func(p *Permit) Call { return p.Call })
	b.admit()

	b.mu.Unlock()

	select {
	case <-p.admitted:
	case <-canceled:
	}

	b.mu.Lock()

	b.waiting = slices.DeleteFunc(b.waiting, func(w *Permit) bool { return w == p })
	return !p.started.IsZero()
}

// admit starts the calls that are due, and sets the timer for the next one. b.mu must be held.
func (b *Budget) admit() {
	now := time.Now()
	var next time.Time
	b.waiting = slices.DeleteFunc(b.waiting, func(p *Permit) (started bool) {
		at, why := b.usage.due(p)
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

		b.usage.start(p, why, now)
		close(p.admitted)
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
		more := b.config.Trim(keep)
		if more {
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
