package heartbeat

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// Entry is a lease to renew. Only Claim and Sent are required.
type Entry struct {
	Claim store.Claim     // the claim that the store has granted
	Sent  guard.Timestamp // the result of guard.Now just before the Acquire was sent

	// Every is the interval between renewals. The default is a third of the TTL. The renewer never uses more than half of
	// TTL − Margin, so that there is time to retry a renewal.
	Every time.Duration

	// Margin is how long before the lease's expiry the trust window ends, as in [guard.Grant].
	Margin time.Duration

	// Until makes each renewal keep the row at least until that time, even if the TTL is shorter. A row never lasts for more
	// than 35 days.
	Until time.Time

	// Remaining returns what is left of the lease's trust window. It must not block. If the lease has a guard, set
	// Remaining to [guard.Control.Remaining], so that the guard and the renewer cannot disagree. If it is nil, the
	// renewer tracks the trust window itself.
	Remaining func() time.Duration
}

func (e *Entry) validate() error {
	switch {
	case e.Sent == guard.Timestamp{}:
		return fmt.Errorf("%w Entry: Sent is not set; call guard.Now just before Acquire", store.ErrInvalid)
	case e.Margin < 0 || e.Every <= 0 || e.Every >= e.Claim.TTL-e.Margin:
		return fmt.Errorf("%w Entry: Every %v and Margin %v must be positive, and together shorter than the TTL %v",
			store.ErrInvalid, e.Every, e.Margin, e.Claim.TTL)
	}
	return nil
}

// Renewer renews the leases of one store. It is safe for concurrent use. It runs goroutines only during a round of
// renewals, and a timer only while it has leases.
type Renewer struct {
	calls     *call.Calls
	confirmer call.Confirmer // nil if the store has no replicas

	ctx      context.Context // Close cancels it to end the calls in flight
	cancel   context.CancelFunc
	running  sync.WaitGroup // the goroutines of rounds and of calls
	inFlight atomic.Int64   // the number of calls that are waiting for the store

	// The first Add sets these fields, because the timestamp of its entry says which clock to use.
	clock    *clock.Clock
	replicas *replicas.Follower // nil if the store has no replicas

	mu      sync.Mutex // never held while calling the store or a report function
	closed  bool
	plan    planner
	timer   *time.Timer   // nil before the first lease
	wake    time.Duration // when the timer fires, or never if it is stopped
	unwatch func()        // stops watching the clock
}

// New returns a renewer for the leases of st. Call [Renewer.Close] when you no longer need it.
func New(st store.Store) *Renewer {
	r := &Renewer{
		calls:     call.New(st),
		confirmer: call.ConfirmerOf(st),
		plan:      planner{random: rand.Float64},
		wake:      never,
	}

	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

var errClosed = errors.New("the renewer is closed")

// Add renews a lease until stop is called, and passes the result of each attempt to report:
//
//   - If err is nil, the renewal has succeeded, and the lease can be trusted until sent + TTL − Margin.
//   - If err is a [*guard.LostError], the renewer has stopped renewing the lease. Either the store has said that the
//     lease is lost, or no renewal has succeeded in time. The renewer can notice the second case up to one interval
//     late, so use a guard to stop work on time.
//   - After any other error, the renewer retries.
//
// If err is not nil, sent is zero. report must not block, and several goroutines may call it at once. If the entry is
// invalid or the renewer is closed, Add reports the loss before it returns.
//
// After stop, the lease is not included in new calls, and the response to a call in flight is dropped, unless it is
// being reported at that very moment. It is safe to call stop more than once, and from within report.
func (r *Renewer) Add(e Entry, report func(sent guard.Timestamp, err error)) (stop func()) {
	l := newLease(e, report)
	if err := r.add(l); err != nil {
		l.lose(clock.Of(e.Sent).Now(), guard.Abandoned, err)
	}
	return func() { r.remove(l) }
}

// add starts renewing a lease. It fails if the lease's entry is invalid, or if the renewer is closed.
func (r *Renewer) add(l *lease) error {
	if err := l.entry.validate(); err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errClosed
	}

	if r.clock == nil {
		r.clock = clock.Of(l.entry.Sent)
		if r.confirmer != nil {
			r.replicas = replicas.NewFollower(r.confirmer, r.clock)
		}
	}

	l.clock = r.clock
	if r.replicas != nil {
		l.replicas = r.replicas.Follow(l, l.schedule.interval, l.trust.Span)
	}

	if r.plan.size == 0 {
		// Timers stand still during a suspend, so watch the clock for as long as there are leases.
		r.unwatch = r.clock.Watch(l.entry.Margin, r.reschedule)
	}

	r.plan.add(&l.schedule, l.trust.Confirmed.Boot())
	if r.plan.wake() < r.wake {
		r.startDue()
	}
	return nil
}

// remove stops renewing a lease. It reports false if the lease had been removed before, so that only one caller reports
// a loss.
func (r *Renewer) remove(l *lease) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := l.schedule.group != nil
	if found {
		r.drop(l)
	}
	return found
}

// lose stops renewing a lease and reports its loss, unless the lease has been removed before.
func (r *Renewer) lose(l *lease, why guard.Reason, err error) {
	removed := r.remove(l)
	if removed {
		l.lose(r.clock.Now(), why, err)
	}
}

// drop removes a lease from the plan, and stops the timer after the last one. The caller holds r.mu.
func (r *Renewer) drop(l *lease) {
	r.plan.remove(&l.schedule)
	if l.replicas != nil {
		l.replicas.Stop()
	}

	if r.plan.size == 0 {
		r.wake = never
		r.timer.Stop()
		r.unwatch() // stops watching the clock for jumps
	}
}

// reschedule adjusts the times of all leases after a clock jump.
func (r *Renewer) reschedule() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now()
	for _, s := range r.plan.all() {
		r.plan.reschedule(s, now.Boot(), s.lease.Remaining())
	}
	r.startDue()
}

// Close stops all renewals, and waits for the calls in flight. If ctx is canceled first, Close cancels those calls and
// returns the context's cause. A driver that ignores its context may still be running after that. Close does not
// release the leases, and does not close the store.
func (r *Renewer) Close(ctx context.Context) error {
	r.mu.Lock()
	r.closed = true
	for _, s := range r.plan.all() {
		r.drop(s.lease)
	}
	r.mu.Unlock()

	r.replicas.Close()

	finished := make(chan struct{})
	go func() {
		// Wait could miss a goroutine that is added while the counter is zero, but that cannot happen here. Now that
		// r.closed is set, startDue starts no more rounds. Only a running round can still add goroutines, and that
		// round keeps the counter above zero.
		r.running.Wait()
		close(finished)
	}()

	var err error
	select {
	case <-finished:
	case <-ctx.Done():
		if r.inFlight.Load() > 0 {
			err = context.Cause(ctx)
		}
	}

	r.cancel()
	<-finished // r.calls.Renew returns promptly after a cancellation, even if the driver does not.
	return err
}

// startDue starts the rounds that are due, and sets the timer for the next one. It must be called, with r.mu held,
// after each change that may require an earlier round. Calling it too early is harmless.
func (r *Renewer) startDue() {
	if r.closed {
		return
	}

	now := r.clock.Now().Boot()
	rounds, wake := r.plan.next(now)
	for _, due := range rounds {
		r.running.Go(func() { r.run(due) })
	}

	r.wake = wake
	switch {
	case wake == never:
		if r.timer != nil {
			r.timer.Stop()
		}
	case r.timer == nil:
		r.timer = time.AfterFunc(wake-now, r.fire)
	default:
		r.timer.Reset(wake - now)
	}
}

// fire runs when the timer expires. It may also run after the timer was stopped or reset, in which case nothing is due.
func (r *Renewer) fire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.startDue()
}

// run renews the leases of a round, with one call for each batch. It reports a lease as lost if its trust window has
// ended.
func (r *Renewer) run(due round) {
	candidates := make([]candidate, 0, len(due))
	for _, d := range due {
		l := d.schedule.lease
		left := l.Remaining()
		switch {
		case l.schedule.removed.Load():
		case left > 0:
			candidates = append(candidates, candidate{dueLease: d, left: left})
		default:
			r.lose(l, guard.Unconfirmed, nil)
		}
	}

	for _, b := range batches(candidates) {
		r.running.Go(func() { r.send(b) })
	}
}

// send renews a batch with one call to the store, and reports the results. If the store responds only after the call
// has timed out, there are two reports: first the timeout, and then the late response.
func (r *Renewer) send(b batch) {
	leases := make([]*lease, 0, len(b.schedules))
	claims := make([]store.Claim, 0, len(b.schedules))
	for _, s := range b.schedules {
		if !s.removed.Load() {
			leases = append(leases, s.lease)
			claims = append(claims, s.lease.Claim())
		}
	}
	if len(claims) == 0 {
		return
	}

	reported := make(chan struct{})
	defer close(reported)
	r.inFlight.Add(1)
	defer r.inFlight.Add(-1)

	sent := r.clock.Now() // The trust window starts before the request is sent, not when the response arrives.
	results, err := r.calls.Renew(r.ctx, b.timeout, claims, func(results []store.Result, err error) {
		<-reported // The timeout must be reported before the late response.
		r.report(leases, sent, late, results, err)
	})
	end := returned
	if errors.Is(err, call.ErrHung) {
		end = hung
	}

	r.report(leases, sent, end, results, err)
}

// report passes the results of a call to its leases and to the planner. err is the error of the whole call. If it is
// nil, results has one element for each lease.
func (r *Renewer) report(leases []*lease, sent clock.Instant, end callEnd, results []store.Result, err error) {
	if errors.Is(err, store.ErrLost) { // An error of the whole call proves nothing about any one lease.
		err = &store.UnavailableError{Op: "renew", Err: call.WithoutClass(err)}
	}

	if err != nil {
		results = slices.Repeat([]store.Result{{Err: err}}, len(leases))
	}

	outcomes := make([]outcome, len(leases))

	// Report the successes first, because a success is worthless once the lease's trust window has ended.
	for i, l := range leases {
		outcomes[i].schedule = &l.schedule
		if results[i].Err == nil && !l.schedule.removed.Load() {
			outcomes[i].verdict = renewed
			l.renewed(sent, results[i].Lease)
		}
	}

	for i, l := range leases {
		switch leaseErr := results[i].Err; {
		case leaseErr == nil || l.schedule.removed.Load():
		case errors.Is(leaseErr, store.ErrLost):
			r.lose(l, guard.ReasonFor(l.entry.Claim.Owner, results[i].Lease), leaseErr)
		case end != late: // A late call was already reported as failed when it timed out.
			l.Failed(leaseErr)
			outcomes[i].verdict = failed
			outcomes[i].failure = failure{
				left:     l.Remaining(),
				after:    call.RetryAfter(leaseErr),
				timedOut: errors.Is(err, store.ErrLimit),
			}
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.plan.record(r.clock.Now().Boot(), sent.Boot(), end, outcomes)
	r.startDue()
}
