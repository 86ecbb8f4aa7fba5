package ownership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Result is the outcome of one attempt to get a name.
type Result struct {
	Kind  Kind
	Sent  clock.Instant    // read just before the request was sent; the trust window starts there
	Lease store.Lease      // if Granted
	Held  *store.HeldError // if Refused
	Err   error            // set unless Kind is Granted
}

// Kind says what a [Result] means for the callers who wait.
type Kind uint8

// The kinds.
const (
	Granted   Kind = iota + 1
	Refused        // another owner holds the name, or is the next waiter
	Unusable       // the ID has a row that cannot become a lock, so give it up and use a new one
	Postponed      // the circuit breaker has held the request back
	Failed         // the store is unavailable, so retry
	Fatal          // the claim or the configuration is wrong, so a retry would not help
)

func (t *Tracker) classify(lease store.Lease, sent clock.Instant, err error) Result {
	res := Result{Kind: Fatal, Sent: sent, Lease: lease, Err: err}
	res.Held, _ = errors.AsType[*store.HeldError](err)

	switch {
	case err == nil:
		res.Kind = Granted
	case res.Held != nil && res.Held.Lease.Owner == store.BrokenOwner(t.claim.Owner):
		res.Kind = Unusable // an operator has broken a grant whose response was lost
	case res.Held != nil:
		res.Kind = Refused
	case errors.Is(err, store.ErrUnavailable):
		res.Kind = Failed
	}
	return res
}

// StartAcquire asks the store for the name, once. It returns immediately, with a function that cancels the attempt. It calls
// done with the result, on a goroutine that may have other calls to complete, so done must not block.
//
// If waits is true, a refused claim competes for the next-waiter row, and waited says how long its caller has been waiting.
// Whatever the result is, the owner ID may be used for further attempts until [Tracker.Hold] accepts a grant.
//
// If an earlier request is hung, and its grant would still be useful, StartAcquire reports the result of that request instead
// of sending another one. So a slow server gets no additional work, and its late grant counts.
func (t *Tracker) StartAcquire(waits bool, waited time.Duration, done func(Result)) (cancel func()) {
	if r := t.pending(); r != nil {
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			defer cancel()
			done(t.await(ctx, r))
		}()
		return cancel
	}

	claim := t.claim
	claim.Waits = waits
	claim.Waited = waited

	r := t.newRequest(waits)
	r.done = done
	return t.calls.StartAcquire(t.limit, claim, r).Cancel
}

// Acquire is the blocking form of [Tracker.StartAcquire].
func (t *Tracker) Acquire(ctx context.Context, waits bool, waited time.Duration) Result {
	if r := t.pending(); r != nil {
		return t.await(ctx, r)
	}

	claim := t.claim
	claim.Waits = waits
	claim.Waited = waited
	return t.send(ctx, t.limit, claim)
}

// AcquireWithin sends one Acquire with its own timeout. The claim does not wait in line.
func (t *Tracker) AcquireWithin(ctx context.Context, timeout time.Duration) Result {
	return t.send(ctx, timeout, t.claim)
}

// send sends one Acquire, and waits for its result.
func (t *Tracker) send(ctx context.Context, timeout time.Duration, claim store.Claim) Result {
	r := t.newRequest(claim.Waits)
	lease, err := t.calls.Acquire(ctx, timeout, claim, r.Late)
	return r.finish(lease, err)
}

// request is one Acquire that was sent to the store. It is the [call.Receiver] of that call.
type request struct {
	tracker *Tracker
	waits   bool
	sent    clock.Instant
	done    func(Result) // nil unless StartAcquire has sent it
	late    chan *Result // see mailbox
}

func (t *Tracker) newRequest(waits bool) *request {
	r := &request{tracker: t, waits: waits, sent: t.clk.Now()}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = t.state.on(evAsk)
	t.last = r
	return r
}

// mailbox returns the buffered channel for a result that a later attempt picks up: the late result of a hung call, or the
// grant of a handoff. Most requests never need one. It is called with the tracker's mutex held.
func (r *request) mailbox() chan *Result {
	if r.late == nil {
		r.late = make(chan *Result, 1)
	}
	return r.late
}

// Done implements [call.Receiver].
func (r *request) Done(lease store.Lease, err error) { r.done(r.finish(lease, err)) }

// finish records the outcome of the call, unless the call is hung. A hung call stays pending until Late gets its result.
func (r *request) finish(lease store.Lease, err error) Result {
	t := r.tracker
	if !errors.Is(err, call.ErrHung) {
		t.mu.Lock()
		t.record(r, err)
		t.last = nil
		t.mu.Unlock()
	}
	return t.classify(lease, r.sent, err)
}

// Late implements [call.Receiver].
func (r *request) Late(lease store.Lease, err error) {
	t := r.tracker
	t.mu.Lock()
	t.record(r, err)
	r.mailbox() <- new(t.classify(lease, r.sent, err))
	s := t.state
	t.mu.Unlock()

	// A late refusal can show that the request has written the next-waiter row. The first cleanup does not delete that row
	// just in case, because an overloaded store would then get twice as many rows to release.
	ended := s.phase == phaseEnded // until then, running work may depend on the row
	if t.Late != nil && ended && s.needsCleanUp() {
		t.Late()
	}
}

// pending returns the last request if its result would still be useful, whether or not that result has arrived.
func (t *Tracker) pending() *request {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.last != nil && t.clk.Now().Since(t.last.sent) >= t.UsefulFor {
		t.last = nil
	}
	return t.last
}

// await waits for the result of an earlier request.
func (t *Tracker) await(ctx context.Context, r *request) Result {
	t.mu.Lock()
	mailbox := r.mailbox()
	t.mu.Unlock()

	useless := time.NewTimer(min(t.limit, t.UsefulFor-t.clk.Now().Since(r.sent)))
	defer useless.Stop()

	var why error
	select {
	case res := <-mailbox:
		t.mu.Lock()
		defer t.mu.Unlock()
		t.last = nil
		return *res
	case <-ctx.Done():
		why = call.ContextError(ctx)
	case <-useless.C:
		why = fmt.Errorf("%w after %v", store.ErrLimit, t.clk.Now().Since(r.sent).Round(time.Millisecond))
	}
	return Result{Kind: Failed, Sent: r.sent, Err: &store.UnavailableError{Op: "acquire", Unclear: true, Err: why}}
}

// keep saves a grant for the next attempt. After any other result, even a late one, the next attempt sends its own request.
func (t *Tracker) keep(res Result) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.last = nil
	if res.Kind == Granted {
		t.last = &request{tracker: t, sent: res.Sent}
		t.last.mailbox() <- &res
	}
}

// record reports the result of a request to the state machine, whether it is in time or late. It is called with mu
// held.
func (t *Tracker) record(r *request, err error) {
	t.state = t.state.on(acquireOutcome(err))

	held, refused := errors.AsType[*store.HeldError](err)
	isNext := refused && held.Next
	mayBeNext := r.waits && errors.Is(err, store.ErrUnclear)
	// The name's Release would also delete a leftover next-waiter row, but not a set's.
	grantedWithOwnRow := err == nil && t.claim.Line == ""
	// A refusal without Next does not always mean that the ID has lost the next-waiter row. A store also omits Next if the
	// claim does not wait, and then suggests no pause; during a minimum hold; and if it could not renew the row, in which
	// case it suggests the shortest pause.
	anotherIsNext := refused && !held.Done() && held.Again > limits.ShortestPause
	switch {
	case isNext, mayBeNext:
		t.state = t.state.on(evNextWaiter)
	case anotherIsNext, grantedWithOwnRow:
		t.state = t.state.on(evNoNextWaiter)
	}
}

// acquireOutcome returns the event for the result of an Acquire.
func acquireOutcome(err error) event {
	switch {
	case err == nil:
		return evGranted
	case errors.Is(err, store.ErrUnclear):
		return evUnclear
	case errors.Is(err, store.ErrHeld), errors.Is(err, store.ErrInvalid), errors.Is(err, store.ErrUnavailable):
		return evRefused
	}
	return evRejected
}
