package mutex

import (
	"context"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/ownership"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/mutex/internal/limiter"
	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
)

// setQueue is to a [Set] what [nameQueue] is to a single name: it sends the requests that its rules ask for. Unlike a
// nameQueue, it may have several requests in flight, each for another name of the set. Client.mu guards all fields.
type setQueue struct {
	waitList
	rules    *queue.Set
	trackers map[*queue.Bid]*ownership.Tracker // the owner ID of each bid, until it is granted or cleaned up
	newest   *heldLock                         // the lock that was granted last, while it is held

	attempts     map[*queue.Bid]*attempt // the attempts in flight that have not been canceled
	cancelSurvey context.CancelFunc      // cancels the latest bulk read; nil before the first one
	asked        time.Time               // when the first request since the last response was sent, or zero
}

// enqueue puts a caller in the queue of the set.
func (s *Set) enqueue(w *waiter) (*waitList, error) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, ErrClosed
	}
	q := c.sets[s.line]
	if q == nil {
		q = &setQueue{waitList: waitList{set: s}, rules: queue.NewSet(s.names, c.nextWaiters, &s.turns, nil), trackers: map[*queue.Bid]*ownership.Tracker{}}
		q.attempts = map[*queue.Bid]*attempt{}
		q.init(c, s.label, q, &q.rules.Callers)
		c.sets[s.line] = q
	}
	q.rules.Join(time.Now(), &w.Caller)
	q.add(w)
	q.advance() // sends the request, if this caller needs one
	return &q.waitList, nil
}

func (q *setQueue) close() {
	q.refuseAll(ErrClosed)
	q.cancelAll()
	q.advance()
}

func (q *setQueue) cancel(b *queue.Bid) {
	if at := q.attempts[b]; at != nil {
		at.cancel()
		delete(q.attempts, b)
	}
}

func (q *setQueue) cancelAll() {
	for b := range q.attempts {
		q.cancel(b)
	}
	if q.cancelSurvey != nil {
		q.cancelSurvey()
	}
}

// advance implements [waitQueue].
func (q *setQueue) advance() {
	for sent := true; sent && q.client.sets[q.set.line] == q; {
		now := time.Now()
		var keptBack error
		if !q.rules.Full() {
			keptBack = q.keptBack(now)
		}
		plan := q.rules.Next(now)
		if (plan.Done || q.client.closed) && len(q.trackers) == 0 {
			delete(q.client.sets, q.set.line)
			plan.At = time.Time{}
		}
		q.settle(plan.Over, keptBack, q.last != nil && q.rules.Blocked(), plan.At)
		sent = q.follow(plan)
	}
}

// follow carries out a plan of the rules, and reports whether it has sent a request.
func (q *setQueue) follow(plan queue.Plan) bool {
	c := q.client
	for _, b := range plan.Cancel {
		q.cancel(b)
	}
	if plan.Stop {
		q.cancelAll()
	}
	for _, b := range plan.GiveUp {
		c.startCleanup(q.trackers[b], c.releaseLimit(b.Claim.TTL), func() {
			delete(q.trackers, b)
			q.rules.Cleaned(b)
			q.advance()
		})
	}
	if !plan.Survey && plan.Ask == nil {
		return false
	}
	if q.asked.IsZero() {
		q.asked = time.Now()
	}
	if r := c.limiter.Send(time.Now()); plan.Survey {
		ctx, cancel := context.WithCancel(context.Background())
		q.cancelSurvey = cancel
		c.tasks.start(func() { q.survey(ctx, r) })
	} else {
		q.startAttempt(plan.Ask, r)
	}
	return true
}

// minSurveyLimit is the minimum timeout of a bulk read. Reading many names takes time, however short the TTL is.
const minSurveyLimit = 2 * time.Second

// survey finds out with one bulk read which names are free. If the store has no bulk read, every name is worth a try.
func (q *setQueue) survey(ctx context.Context, r limiter.Call) {
	c, found, timing := q.client, store.Survey{Free: q.set.names}, q.client.cfg.timing(q.client.cfg.TTL)
	var err error
	if c.surveyor != nil {
		found, err = call.Read(ctx, c.calls, "survey", max(timing.callTimeout(), minSurveyLimit), q.readNames)
	}
	if err != nil && ctx.Err() == nil {
		c.events.emit(evRefused, Event{Name: q.name, Err: err})
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	q.asked = time.Time{}
	if err == nil {
		q.rules.Surveyed(time.Now(), found)
		if len(found.Free) == 0 && found.Latest.Owner != "" && !q.asksAs(found.Latest) {
			q.last = &HeldError{Lease: found.Latest}
			q.refuseNested()
		}
	} else {
		q.rules.SurveyFailed(time.Now(), call.RetryAfter(err))
		if kind := q.note(ownership.Result{Kind: kindOf(err, ownership.Failed), Err: err}, timing, ctx.Err() != nil); kind == ownership.Fatal {
			q.refuseAll(err)
		} else if kind == ownership.Postponed {
			q.rules.Postponed(time.Now(), call.RetryAfter(err))
		}
	}
	q.advance()
	switch {
	case c.surveyor == nil:
		c.endCall(r, limiter.Untimed)
	case err == nil:
		c.endCall(r, limiter.Refused)
	default:
		c.endRequest(&r, ownership.Result{Kind: ownership.Failed, Err: err})
	}
}

// asksAs reports whether a row was written by one of this queue's own requests, whose response has not arrived.
func (q *setQueue) asksAs(row store.Lease) bool {
	t := q.trackers[q.rules.Bid(row.Name)]
	return t != nil && t.Claim().Owner == row.Owner
}

// readNames sends the bulk read, through the circuit breaker if there is one.
func (q *setQueue) readNames(ctx context.Context) (found store.Survey, err error) {
	c := q.client
	if c.breaker == nil {
		return c.surveyor.Survey(ctx, q.set.names)
	}
	err = c.breaker.Read(ctx, func() (err error) {
		found, err = c.surveyor.Survey(ctx, q.set.names)
		return err
	})
	return found, err
}

// startAttempt requests one name of the set. It is called with Client.mu held.
func (q *setQueue) startAttempt(b *queue.Bid, r limiter.Call) {
	c, timing := q.client, q.client.cfg.timing(b.Claim.TTL)
	if q.trackers[b] == nil {
		line := ""
		if b.SetLine {
			line = q.set.line
		}
		q.trackers[b] = c.newTracker(b.Name, line, b.Claim, timing)
	}
	at := &attempt{client: c, queue: q, bid: b, tracker: q.trackers[b], timing: timing, began: time.Now(), waits: b.Waits, waited: b.Waited, call: r}
	q.attempts[b] = at
	at.start()
}

// confirming implements [waitQueue].
func (q *setQueue) confirming(at *attempt, why error) {
	q.last, q.asked = why, time.Time{}
	q.rules.Confirming(at.bid)
	q.advance()
}

// attempted implements [waitQueue].
func (q *setQueue) attempted(at *attempt, res ownership.Result) {
	c, b := q.client, at.bid
	c.mu.Lock()
	w := q.report(at, res)
	delete(q.attempts, b)
	q.advance()
	c.endRequest(&at.call, res)
	c.mu.Unlock()
	if w != nil {
		c.hold(w, at.tracker, at.timing, res, func(h *heldLock) {
			q.newest = h
			h.leaveSet = func() {
				if q.newest == h {
					q.newest = nil
				}
				q.rules.Released(time.Now(), b)
				q.advance()
			}
		})
	}
}

// report passes the result of an attempt to the rules. It returns the waiter who gets the grant, or nil.
func (q *setQueue) report(at *attempt, res ownership.Result) (w *waiter) {
	now, b := time.Now(), at.bid
	q.asked = time.Time{}
	switch q.note(res, at.timing, at.canceled) {
	case ownership.Granted:
		if w = q.winner(q.rules.Granted(now, b), res.Lease); w != nil {
			delete(q.trackers, b)
		}
	case ownership.Unusable:
		q.rules.Unusable(now, b)
	case ownership.Refused:
		q.refuseNested()
		q.rules.Notified = q.client.listener.active
		q.rules.Refused(now, b, res.Held)
		if res.Held.Next && !b.SetLine || queue.FarBack(res.Held) { // stores report no releases for the line of a set
			q.listenAfter(res.Held)
		}
	case ownership.Postponed:
		q.rules.Failed(now, b, call.RetryAfter(res.Err))
		q.rules.Postponed(now, call.RetryAfter(res.Err))
	case ownership.Failed:
		switch failed, ok := errors.AsType[*UnavailableError](res.Err); {
		case at.canceled:
			q.rules.Canceled(now, b)
		case ok && failed.Busy:
			q.rules.Busy(now, b)
		default:
			q.rules.Failed(now, b, call.RetryAfter(res.Err))
		}
	case ownership.Fatal:
		q.refuse(res.Err, q.rules.FailedForGood(b)...)
	}
	return w
}

// freed implements [waitQueue].
func (q *setQueue) freed(name string) {
	if q.rules.ReleasedElsewhere(time.Now(), name) {
		q.advance()
	}
}

// why implements [waitQueue].
func (q *setQueue) why() error {
	if q.rules.Full() && q.newest != nil {
		return q.newest.refusal()
	}
	return q.latestReason(q.asked, maxGrace)
}
