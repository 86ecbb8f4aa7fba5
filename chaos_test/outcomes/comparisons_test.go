package outcomes

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// In real time, any goroutine may stand still for any time. So a comparison relies only on the order of clock readings,
// and on times that a delay can only make safer. The few that need more are made only where time is exact.

// promise is a guarantee that the library makes.
type promise string

var promises []promise

func promised(p promise) promise {
	promises = append(promises, p)
	return p
}

var (
	oneHolder      = promised("two holders of one name never overlap; a writer holds all slots")
	lossIsReported = promised("a call whose lock was lost during the work returns ErrLost, also a joined one")

	nilIsCommitted   = promised("DoTx returns nil only after a commit")
	errorIsRollback  = promised("after an error of DoTx without ErrUnclear, nothing has changed")
	fenceKeepsOthers = promised("a fenced transaction commits only if no other holder has had any part of its lock")

	onceSaysRan    = promised("Once says whether it has called the work")
	oncePerTick    = promised("a tick runs again only after a failure that has committed nothing")
	holdStays      = promised("a name stays locked for its minimum hold, also through Pause and Resume")
	failureReopens = promised("with WithReopenOnFailure, a failure releases the name early")
	skipIsCovered  = promised("a tick is skipped in silence only for an instance that does it, or reports an error")

	pauseHolds       = promised("after Pause, the job is paused and does not run")
	resumeHolds      = promised("after Resume, only the minimum hold is left")
	nestedPauseFails = promised("a job that pauses itself gets an error at once")

	successIsTrue     = promised("a run that is recorded as succeeded has done all its work under its lock")
	failureIsTrue     = promised("an undisturbed run is recorded as nothing worse")
	recordsGoForward  = promised("a recorded outcome stays")
	closeWritesAll    = promised("after Close without an error, all outcomes are in the table")
	closeEndsAllCalls = promised("after Close without an error, the client asks for no name")

	retryIsSafe  = promised("a response with Retry-After or 409 comes from a request whose handler has not run")
	okIsWhole    = promised("a 200 that ends cleanly is the handler's whole response, written under its lock")
	statusIsKept = promised("an undisturbed handler's status reaches the client")
	lostIsLogged = promised("the middleware logs each loss")
)

// lie is a broken promise, with the one or two calls that prove it.
type lie struct {
	promise     promise
	call, other *call
}

func (r *run) expect(p promise, kept bool, c, other *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tested[p]++
	if !kept && !slices.ContainsFunc(r.lies, func(l lie) bool { return l.promise == p }) {
		r.lies = append(r.lies, lie{p, c, other})
	}
}

// grain covers the rounding of times, and the difference between a server's clock and the monotonic one.
const grain = 20 * time.Millisecond

// judge reads what is in the database after the run, and makes all comparisons.
func (r *run) judge() error {
	entries, err := r.ledger()
	if err != nil {
		return err
	}
	for began := time.Now(); ; time.Sleep(ttl / 10) { // unlike a Lock, History does not wait for a server that is busy
		if err := r.readHistory(); err == nil {
			break
		} else if !errors.Is(err, mutex.ErrUnavailable) || time.Since(began) > patience {
			return err
		}
	}
	for _, c := range r.calls {
		if c.tx != nil {
			c.tx.booked = slices.Contains(entries, c.tx.entry)
		}
	}
	for _, c := range r.calls {
		if c.ran() {
			r.judgeWork(c)
		}
		if c.tx != nil {
			r.judgeTransaction(c)
		}
		if c.request != nil {
			r.judgeRequest(c)
		}
		switch {
		case c.tick > 0 && c.ran():
			r.judgeRun(c)
			r.judgeRecord(c)
		case c.tick > 0:
			r.judgeSkip(c)
		case c.err != nil:
		case c.what == "Pause":
			r.judgePause(c)
		case c.what == "Resume":
			r.judgeResume(c)
		case c.what == "Close":
			r.judgeClose(c)
		}
	}
	return nil
}

// failsOver reports whether the failover may have lost what was written within s, without a confirmation.
func (r *run) failsOver(s span) bool { return s.from.Before(r.failover.to) }

func (r *run) judgeWork(c *call) {
	for _, o := range r.calls {
		if o.ran() && c.excludes(o) {
			r.expect(oneHolder, !c.held().overlaps(o.held()), c, o)
		}
	}
	if loss, ok := errors.AsType[*mutex.LostError](c.cause); ok && slices.Contains(c.names, loss.Name) && c.request == nil {
		r.expect(lossIsReported, errors.Is(c.err, mutex.ErrLost), c, nil)
	}
}

func (r *run) judgeTransaction(c *call) {
	t := c.tx
	switch {
	case t.own:
	case t.err == nil:
		r.expect(nilIsCommitted, t.booked || !t.commit.IsZero() && r.failsOver(c.span), c, nil)
	case !errors.Is(t.err, mutex.ErrUnclear):
		r.expect(errorIsRollback, !t.booked, c, nil)
	}
	for _, o := range r.calls {
		if t.booked && o.ran() && c.excludes(o) {
			r.expect(fenceKeepsOthers, !o.held().overlaps(span{c.work.from, t.commit}), c, o)
		}
	}
}

// mayRunAgain reports whether the run has failed without committing anything, so that WithReopenOnFailure allows a
// second run.
func (c *call) mayRunAgain() bool {
	failed := !c.complete || c.what == byDoTx.what && c.err != nil
	return c.run.job.reopen && failed && !c.transaction().booked
}

func (c *call) broken() bool {
	return slices.ContainsFunc(c.run.statements, func(s *statement) bool {
		return s.op == "break" && s.claims[0].Owner == c.guard.Owner() && (s.err == nil || errors.Is(s.err, store.ErrUnclear))
	})
}

func (r *run) judgeRun(c *call) {
	// Its grant came after c.from, so its hold lasts at least until then.
	closed := span{c.work.from, c.from.Add(hold - grain)}
	if c.broken() { // that ends its hold
		return
	}
	if c.plan == pausesItself {
		r.expect(nestedPauseFails, c.failure != nil && c.work.to.Sub(c.work.from) < grain, c, nil)
	}
	if c.mayRunAgain() {
		r.judgeReopening(c)
		return
	}
	for _, o := range r.calls {
		if o == c || o.tick == 0 || !o.ran() || o.work.from.Before(c.work.from) {
			continue
		}
		// The middleware waits for a holder, so its requests have a hold, but no ticks.
		sameTick := r.exact && c.request == nil && o.tick == c.tick
		r.expect(oncePerTick, !sameTick && o.work.from.After(earliest(closed.to, o.from.Add(hold-grain))), c, o)
	}
	for _, l := range r.looks {
		if closed.contains(l.span) && l.from.After(closed.from) {
			r.expect(holdStays, l.to.Add(l.row.Left).After(closed.to), c, nil)
		}
	}
}

func (r *run) judgeReopening(c *call) {
	if c.failure == nil || c.lost || errors.Is(c.failure, mutex.ErrLost) || c.cause != nil || !c.transaction().commit.IsZero() {
		return // the library may assume that the work has taken effect
	}
	if c.request != nil && c.request.aborts {
		return // likewise after a 200: a reverse proxy aborts in this way when its backend has done the work
	}
	for _, l := range r.looks {
		if l.from.After(c.work.to) {
			r.expect(failureReopens, l.row.Owner != store.FinishedOwner(c.guard.Owner()), c, nil)
		}
	}
}

// judgeSkip checks that a call has skipped its tick only because another instance takes care of it.
func (r *run) judgeSkip(c *call) {
	ended := errors.Is(c.err, context.DeadlineExceeded) || errors.Is(c.err, context.Canceled)
	if held, ok := errors.AsType[*mutex.HeldError](c.err); ok && c.what == byWrite.what && !ended {
		// Write has no result of its own for a skip: a job takes ErrHeld for that. A waiting Pause is as good as a pause.
		by, _ := r.claimOf(held.Lease.Owner)
		r.expect(skipIsCovered, by != nil && by.tick > 0 || held.Paused() || held.Reserved && store.IsFinished(held.Lease.Owner), c, by)
	}
	if c.err == nil && c.what == byOnce.what {
		r.expect(skipIsCovered, r.covered(c, nil), c, nil)
	}
}

// metOldPlainHolder reports whether c may have met a lock without a minimum hold whose row looks like that of a run. That is
// so once renewals have extended the row to nine tenths of a hold after its grant, and Once documents that limit.
func (r *run) metOldPlainHolder(c *call) bool {
	return slices.ContainsFunc(r.calls, func(o *call) bool {
		return o.name == c.name && o.tick == 0 && o.ran() && o.to.Add(ttl).After(c.from) &&
			earliest(c.to, o.to).Add(ttl).Sub(o.from) >= hold-hold/10-grain
	})
}

// covered reports whether a call has run, has reported an error, or was refused because of another call that is
// covered.
func (r *run) covered(c *call, seen []*call) bool {
	if c.ran() || c.err != nil || r.metOldPlainHolder(c) {
		return true
	}
	return !slices.Contains(seen, c) && slices.ContainsFunc(r.statements, func(s *statement) bool {
		held, ok := errors.AsType[*mutex.HeldError](s.err)
		if !ok || s.client != c.client || s.claims[0].Name != c.name || s.to.After(c.to) {
			return false
		}
		// If another caller of the process is waiting for the name, the client reuses the refusal that that caller got.
		if waiter, _ := r.claimOf(s.claims[0].Owner); !s.to.After(c.from) && (waiter == nil || !waiter.to.After(c.from)) {
			return false
		}
		row := held.Lease
		by, grant := r.claimOf(row.Owner)
		if by == nil || by.tick == 0 || held.Reserved || held.Paused() || !held.Done() && row.Expires.Sub(row.Acquired)-row.Left > hold+grain {
			return false
		}
		// A client cannot tell a run from a row that a late statement or a failover has left.
		return grant.outlives && by != c || r.failover.overlaps(span{grant.from, s.to}) || r.covered(by, append(seen, c))
	})
}

// claimOf returns the call that has sent an owner id, and its last Acquire.
func (r *run) claimOf(owner string) (*call, *statement) {
	for _, s := range slices.Backward(r.statements) {
		claim := s.claims[0]
		if s.op != "acquire" || !slices.Contains([]string{claim.Owner, store.FinishedOwner(claim.Owner), store.BrokenOwner(claim.Owner)}, owner) {
			continue
		}
		if i := slices.IndexFunc(r.calls, func(c *call) bool { return c.id == claim.Metadata }); i >= 0 {
			return r.calls[i], s
		}
	}
	return nil, nil
}

// inForce returns the period from the return of an operator's call until the next such call. The period also ends when
// a delayed statement of an earlier call arrives, provided that the earlier call has warned of that with ErrUnclear.
func (r *run) inForce(c *call) span {
	force, position := span{c.to, time.Now()}, slices.Index(r.calls, c)
	for i, o := range r.calls {
		switch {
		case o.what != "Pause" && o.what != "Resume":
		case i > position:
			force.to = earliest(force.to, o.from)
		case errors.Is(o.err, mutex.ErrUnclear):
			for _, s := range r.statements {
				if s.client == o.client && s.claims[0].Name == c.name && s.op != "break" && s.outlives && !s.from.After(o.to) && s.to.After(c.from) {
					force.to = earliest(force.to, s.arrived.Add(-1))
				}
			}
		}
	}
	return force
}

func (r *run) judgePause(c *call) {
	paused := r.inForce(c)
	paused.to = earliest(paused.to, c.from.Add(c.pause-grain))
	for _, o := range r.calls {
		if o.tick > 0 && o.ran() {
			r.expect(pauseHolds, !o.held().overlaps(paused), c, o)
		}
	}
	for _, l := range r.looksAfter(c, paused) {
		r.expect(pauseHolds, l.paused(), c, nil)
	}
}

func (r *run) judgeResume(c *call) {
	for _, l := range r.looksAfter(c, r.inForce(c)) {
		r.expect(resumeHolds, !l.paused(), c, nil)
		if r.exact && store.IsFinished(l.row.Owner) && l.row.Left > 0 {
			// A row's time counts from the arrival of its statement, so slow calls lengthen the hold.
			end := l.row.Acquired.Add(hold + grain)
			for _, o := range r.calls {
				if o.what == "Resume" && o.to.After(l.row.Acquired) && !o.from.After(l.to) {
					end = end.Add(o.to.Sub(o.from))
				}
			}
			r.expect(resumeHolds, l.row.Expires.Before(end), c, nil)
		}
	}
}

func (r *run) looksAfter(c *call, within span) []look {
	return slices.DeleteFunc(slices.Clone(r.looks), func(l look) bool { return !within.contains(l.span) || !l.from.After(c.from) })
}

// outcome returns how the history says that a run has ended, or "".
func (h reading) outcome(c *call) mutex.Outcome {
	for _, run := range h.runs {
		if run.Owner == c.guard.Owner() && run.Outcome != mutex.Running && run.Outcome != mutex.Unfinished {
			return run.Outcome
		}
	}
	return ""
}

// forgets reports whether the history is so long that it may have dropped a run.
func (h reading) forgets() bool {
	return len(slices.DeleteFunc(slices.Clone(h.runs), func(r mutex.Run) bool { return r.Outcome == mutex.Paused })) >= 10
}

// undisturbed reports whether the work's context was canceled only by its own Unlock.
func (c *call) undisturbed() bool {
	return c.run.exact && !c.lost && c.cause == nil && errors.Is(context.Cause(c.ctx), mutex.ErrUnlocked)
}

func (r *run) judgeRecord(c *call) {
	var last reading
	for _, h := range r.readings {
		switch outcome := h.outcome(c); outcome {
		case "":
		case mutex.Succeeded:
			r.expect(successIsTrue, c.complete && !c.lost && (c.what != byDoTx.what || c.err == nil), c, nil)
		default:
			r.expect(failureIsTrue, !c.complete || c.err != nil || !c.undisturbed(), c, nil)
		}
		if before := last.outcome(c); before != "" && !h.forgets() && !r.failover.overlaps(span{last.from, h.to}) {
			r.expect(recordsGoForward, h.outcome(c) == before, c, nil)
		}
		last = h
	}
}

func (r *run) judgeClose(c *call) {
	last := r.readings[len(r.readings)-1]
	for _, o := range r.calls {
		endedByThen := o.ran() && o.work.from.Before(c.from) && !o.to.After(c.to)
		if o.client == c.client && o.tick > 0 && endedByThen && !last.forgets() && !r.failsOver(o.span) {
			r.expect(closeWritesAll, last.outcome(o) != "", o, c)
		}
	}
	if r.exact {
		r.expect(closeEndsAllCalls, !slices.ContainsFunc(r.statements, func(s *statement) bool {
			return s.client == c.client && s.op == "acquire" && !s.claims[0].Record && s.from.After(c.to)
		}), c, nil)
	}
}

func (r *run) judgeRequest(c *call) {
	q := c.request
	if q.retryAfter != "" || q.status == http.StatusConflict {
		r.expect(retryIsSafe, !c.ran(), c, nil)
	}
	if q.status == http.StatusOK && c.err == nil && (!q.streams || !q.unguarded) {
		r.expect(okIsWhole, c.complete && q.body == firstHalf+secondHalf && !errors.Is(c.cause, mutex.ErrLost), c, nil)
	}
	if c.ran() && c.undisturbed() && q.chosen != 0 {
		r.expect(statusIsKept, q.status == q.chosen && c.err == nil, c, nil)
	}
	if c.lost && !q.aborts {
		r.expect(lostIsLogged, q.logged.Load(), c, nil)
	}
}
