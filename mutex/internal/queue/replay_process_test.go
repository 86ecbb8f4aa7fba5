//go:build !race

package queue_test

import (
	"fmt"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/mutex/internal/queue"
	"github.com/aaravsoft/leasehold/store"
)

// This file stands in for package mutex: it passes events to package queue, and carries out its decisions.

const (
	ttl     = 30 * time.Second
	attempt = 9 * time.Second // the timeout of a call at that TTL
)

// A process is one client.
type process struct {
	*world
	number   int
	handsOff bool // its store supports handoffs
	crashed  bool // it no longer sends anything

	beat       queue.Beat
	names      map[string]*nameQueue
	mayHaveRow map[string]bool // by owner ID; false if no request of the owner can have written a row
}

func (w *world) process(number int) *process {
	return &process{world: w, number: number, names: map[string]*nameQueue{}, mayHaveRow: map[string]bool{}}
}

// patience says how long a caller waits. The zero value waits forever.
type patience struct {
	deadline time.Duration // of its context
	wait     time.Duration // as in WithWait
}

// waiter is one call of Lock.
type waiter struct {
	queue.Caller
	came time.Duration
	work time.Duration
	done func(served bool) // called last; served means that the work was finished before the deadline
}

// waitList is what the queues of a name and of a set have in common.
type waitList struct {
	*process
	callers *queue.Callers
	waiters map[*queue.Caller]*waiter
	timer   timer
	wake    func()
}

func (l *waitList) init(p *process, callers *queue.Callers, advance func()) {
	*l = waitList{process: p, callers: callers, waiters: map[*queue.Caller]*waiter{}, wake: advance}
	callers.Random = p.Rand
}

// waiter returns a new caller.
func (p *process) waiter(how patience, work time.Duration, done func(served bool)) *waiter {
	c := queue.Caller{Claim: queue.Claim{TTL: ttl}}
	if how.deadline > 0 {
		c.Leaves = p.now().Add(how.deadline)
		c.Ends = c.Leaves
	}
	if how.wait > 0 {
		c.LimitWait(p.now(), how.wait, attempt, 0)
	}
	return &waiter{c, p.at, work, done}
}

// add registers a caller that has joined the queue, and makes it leave at its deadline.
func (l *waitList) add(w *waiter) {
	l.waiters[&w.Caller] = w
	if !w.Leaves.IsZero() {
		l.after(w.Leaves.Sub(l.now()), func() {
			if l.callers.Leave(&w.Caller) {
				l.drop(&w.Caller).done(false)
				l.wake()
			}
		})
	}
	l.wake()
}

func (l *waitList) drop(c *queue.Caller) *waiter {
	defer delete(l.waiters, c)
	return l.waiters[c]
}

func (l *waitList) settle(over []*queue.Caller, at time.Time) {
	for _, c := range over {
		l.drop(c).done(false)
	}
	l.set(&l.timer, at, l.wake)
}

func (p *process) claim(name string) store.Claim {
	p.serial++
	return store.Claim{Name: name, Owner: "process/" + strconv.Itoa(p.serial), TTL: ttl}
}

// acquire sends an Acquire. It later calls either responded, with nil for a grant, or canceled, if cancel was called
// first.
func (p *process) acquire(claim store.Claim, responded func(why *store.HeldError), canceled func()) (cancel func()) {
	c, s := new(call), &p.server
	var why *store.HeldError
	before := p.mayHaveRow[claim.Owner]
	p.mayHaveRow[claim.Owner] = true
	c.execute = func() { why = s.acquire(claim) }
	c.responded = func() {
		switch {
		case c.dropped && why == nil:
			p.release(claim, func() {})
		case c.dropped, p.crashed:
		case why == nil:
			c.dropped = true
			responded(nil)
		default:
			c.dropped = true
			p.mayHaveRow[claim.Owner] = before || why.Next
			responded(why)
		}
	}
	if !p.crashed {
		s.send(c)
	}
	return func() {
		p.after(0, func() {
			if !c.dropped {
				c.dropped = true
				canceled()
			}
		})
	}
}

func (p *process) release(claim store.Claim, done func()) {
	s := &p.server
	delete(p.mayHaveRow, claim.Owner)
	send := func() { s.send(&call{execute: func() { s.release(claim) }, responded: done}) }
	switch {
	case p.crashed:
	case s.releaseCost > 0:
		s.released = max(s.released, p.at) + s.releaseCost
		p.after(s.released-p.at, send)
	default:
		send()
	}
}

// cleanUp releases the rows that an abandoned owner ID may have.
func (p *process) cleanUp(claim store.Claim, done func()) {
	if !p.mayHaveRow[claim.Owner] {
		p.after(0, done)
		return
	}
	p.release(claim, done)
}

// hold does the work of a caller who has acquired a name, and then calls unlock. That function sends the release, and
// calls done when the response has arrived.
func (p *process) hold(w *waiter, claim store.Claim, unlock func(done func())) {
	if p.inside[claim.Name] {
		p.overlaps++
	}
	p.inside[claim.Name] = true
	p.holds = append(p.holds, hold{process: p.number, from: p.at, to: p.at + w.work, waited: p.at - w.came})
	if w.work > ttl/3 && !p.crashed { // this stands in for the renewals
		row := p.server.rows[claim.Name]
		row.Expires = row.Expires.Add(w.work)
		p.server.rows[claim.Name] = row
	}
	p.after(w.work, func() {
		delete(p.inside, claim.Name)
		served := w.Ends.IsZero() || p.now().Before(w.Ends)
		unlock(func() { w.done(served) })
	})
}

type nameQueue struct {
	waitList
	name      string
	rules     queue.Queue
	owner     store.Claim // zero if there is none
	handedOff bool        // the owner has already been granted the name by a handoff
	cancel    func()
}

// lock acquires a name, works, and unlocks it.
func (p *process) lock(name string, how patience, work time.Duration, done func(served bool)) {
	w := p.waiter(how, work, done)
	q := p.names[name]
	if q == nil {
		q = &nameQueue{name: name, rules: queue.Queue{NextWaiters: true, Beat: &p.beat}}
		q.init(p, &q.rules.Callers, q.advance)
		p.names[name] = q
	}
	q.rules.Join(p.now(), &w.Caller)
	q.add(w)
}

func (q *nameQueue) advance() {
	if q.names[q.name] != q {
		return
	}
	step := q.rules.Next(q.now())
	q.settle(step.Over, step.At)
	switch step.Do {
	case queue.Wait:
	case queue.Ask:
		q.ask(step)
	case queue.Cancel:
		q.cancel()
	case queue.CleanUp:
		q.cleanUp(q.owner, func() {
			q.owner, q.handedOff = store.Claim{}, false
			q.rules.Cleaned()
			q.advance()
		})
	case queue.Done:
		delete(q.names, q.name)
	}
}

func (q *nameQueue) ask(step queue.Step) {
	sent := q.now()
	responded := func(why *store.HeldError) {
		if why != nil {
			q.rules.Refused(q.now(), sent, why)
		} else if c := q.rules.Granted(q.now()); c != nil {
			held := q.owner
			q.owner, q.handedOff = store.Claim{}, false
			q.hold(q.drop(c), held, func(done func()) { q.unlock(held, done) })
		}
		q.advance()
	}
	if q.handedOff {
		q.after(0, func() { responded(nil) })
		return
	}
	if q.owner.Owner == "" {
		q.owner = q.claim(q.name)
	}
	q.owner.Waits, q.owner.Waited = step.Waits, step.Waited
	q.cancel = q.acquire(q.owner, responded, func() {
		q.rules.Failed(q.now(), 0)
		q.advance()
	})
}

// unlock hands the name off to the next caller in the process, or else releases it.
func (q *nameQueue) unlock(held store.Claim, done func()) {
	released := func() {
		q.rules.Released(q.now())
		q.advance()
		done()
	}
	if q.handsOff {
		if _, waited, ok := q.rules.Successor(q.now()); ok {
			q.owner = q.claim(q.name)
			q.mayHaveRow[q.owner.Owner] = true
			handoff := q.owner
			handoff.Predecessor, handoff.Waited = held.Owner, waited
			q.server.send(&call{execute: func() { q.handedOff = q.server.acquire(handoff) == nil }, responded: func() {
				if q.handedOff {
					released()
				} else {
					q.release(held, released)
				}
			}})
			return
		}
	}
	q.release(held, released)
}

type setQueue struct {
	waitList
	all     []string
	rules   *queue.Set
	owners  map[*queue.Bid]store.Claim
	cancels map[*queue.Bid]func()
}

// slots returns n sorted names.
func slots(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("%s/%05d", prefix, i))
	}
	return names
}

// any returns the queue for a set of names, which must be sorted. For rotate, see [queue.NameOrder].
func (p *process) any(names []string, rotate bool) *setQueue {
	q := &setQueue{all: names, owners: map[*queue.Bid]store.Claim{}, cancels: map[*queue.Bid]func(){}}
	q.rules = queue.NewSet(names, true, &queue.NameOrder{Rotate: rotate}, p.Rand)
	q.init(p, &q.rules.Callers, q.advance)
	return q
}

// lock acquires one of the names, works, and unlocks it.
func (q *setQueue) lock(how patience, work time.Duration, done func(served bool)) {
	w := q.waiter(how, work, done)
	q.rules.Join(q.now(), &w.Caller)
	q.add(w)
}

func (q *setQueue) advance() {
	plan := q.rules.Next(q.now())
	q.settle(plan.Over, plan.At)
	for _, b := range plan.Cancel {
		q.cancels[b]()
	}
	for _, b := range plan.GiveUp {
		q.cleanUp(q.owners[b], func() {
			delete(q.owners, b)
			q.rules.Cleaned(b)
			q.advance()
		})
	}
	switch {
	case plan.Survey:
		q.survey()
	case plan.Ask != nil:
		q.ask(plan.Ask)
	default:
		return
	}
	q.advance()
}

func (q *setQueue) survey() {
	var found store.Survey
	q.server.send(&call{execute: func() { found = q.server.survey(q.all) }, responded: func() {
		q.rules.Surveyed(q.now(), found)
		q.advance()
	}})
}

func (q *setQueue) ask(b *queue.Bid) {
	owner, found := q.owners[b]
	if !found {
		if owner = q.claim(b.Name); b.SharedRow {
			owner.Line = "set of " + q.all[0]
		}
		q.owners[b] = owner
	}
	owner.Waits, owner.Waited = b.Waits, b.Waited
	q.cancels[b] = q.acquire(owner, func(why *store.HeldError) {
		delete(q.cancels, b)
		if why != nil {
			q.rules.Refused(q.now(), b, why)
		} else if c := q.rules.Granted(q.now(), b); c != nil {
			delete(q.owners, b)
			q.hold(q.drop(c), owner, func(done func()) {
				q.release(owner, func() {
					q.rules.Released(q.now(), b)
					q.advance()
					done()
				})
			})
		}
		q.advance()
	}, func() {
		delete(q.cancels, b)
		q.rules.Canceled(q.now(), b)
		q.advance()
	})
}
