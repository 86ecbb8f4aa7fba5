package limiter

import (
	"container/list"
	"math/bits"
	"time"
)

// A queue holds the requests of callers with similar deadlines. The queues take turns, so a batch job with minutes to
// spare and a flood of handlers with one second each cannot starve each other.
//
// A queue serves its entries in order of arrival for as long as that serves all of them, however long the queue is. A
// burst or a stall then delays callers, but fails none. Once the queue cannot serve everybody, the same order would give
// each caller its lock just before its deadline, too late for the work. An overloaded queue therefore keeps itself
// short: it sets old entries aside, and rejects new callers while it is full.
//
// Serving the newest entry first would serve just as many callers, but would starve those that lock in a loop with a
// long deadline.
type queue struct {
	entries list.List // of *entry, in order of arrival
	aside   list.List // of *entry that were set aside, in the same order

	overloaded time.Time     // the queue counts as overloaded until then
	patience   time.Duration // the patience of the entry that was set aside last
}

const (
	urgentQueue    = iota
	unlimitedQueue // for callers without a deadline
	limitedQueue   // for the shortest deadlines; each further queue is for up to four times as much time

	// Queues is the number of queues.
	Queues = limitedQueue + 6
)

// burstTime is how long the callers of one burst take to arrive.
const burstTime = 15 * time.Millisecond

// QueueFor returns the queue of a new caller with this deadline.
func QueueFor(now, deadline time.Time) int { return Need{Deadline: deadline}.queue(now) }

// queue returns the queue for a wait that begins at from.
func (n Need) queue(from time.Time) int {
	switch left := n.Deadline.Sub(from); {
	case n.Urgent:
		return urgentQueue
	case n.Deadline.IsZero():
		return unlimitedQueue
	case left < 2*Slack: // such callers do not fit a busy store (see [limit.spare]), and must not block those who do
		return limitedQueue
	default:
		doublings := bits.Len64(uint64(left / Slack))
		quadruplings := (doublings + 1) / 2
		return min(limitedQueue+quadruplings, Queues-1)
	}
}

// An entry is the position of a ticket in one queue.
type entry struct {
	ticket   *Ticket
	since    time.Time // when it began to wait
	from     time.Time // the later of since and the arrival of its newest caller, who makes the entry young again
	deadline time.Time // zero if there is none
	urgent   bool

	queue   int
	list    *list.List // the list of that queue that holds the entry, or nil if it is not waiting
	element *list.Element
}

func (e *entry) waits() bool { return e != nil && e.list != nil }

// update adapts the entry of ticket t to what its caller needs now.
func (e *entry) update(now time.Time, t *Ticket, need Need) {
	if !e.waits() {
		e.ticket = t
		e.since = now
	}

	e.urgent = need.Urgent
	e.deadline = need.Deadline
	e.from = need.Since
	if e.from.Before(e.since) {
		e.from = e.since
	}
}

func (e *entry) moveTo(l *list.List) {
	e.leave()
	e.list = l
	e.element = l.PushBack(e)
}

func (e *entry) leave() {
	if e.waits() {
		e.list.Remove(e.element)
		e.list = nil
		e.element = nil
	}
}

// patience returns the total time that the entry may wait. The entry must have a deadline.
func (e *entry) patience() time.Duration { return e.deadline.Sub(e.from) }

// pressed reports whether the entry has waited for a quarter of its patience.
func (e *entry) pressed(now time.Time) bool {
	return !e.deadline.IsZero() && now.Sub(e.from) > e.patience()/4
}

// first returns the entry whose turn it is in a queue, or nil. If the queue is overloaded, first sets the pressed entries
// at its front aside.
func (l *Limiter) first(now time.Time, q *queue) *entry {
	for q.entries.Len() > 0 {
		e := q.entries.Front().Value.(*entry)
		if !e.pressed(now) {
			return e
		}
		overloaded := now.Before(q.overloaded) || l.showsOverload(now, q, e)
		if !overloaded {
			return e
		}

		q.patience = e.patience()
		q.overloaded = now.Add(q.patience) // Limiter.enqueue extends this if the queue fills up
		e.moveTo(&q.aside)
	}
	return nil
}

// showsOverload reports whether a queue, whose first entry is pressed, cannot serve all its callers. That is so if the
// entry has almost no time left, or if the store would need longer than the entry's patience to work through the queue.
// The second test is skipped during and shortly after a stall or a drain, when the measured throughput is misleadingly
// low.
func (l *Limiter) showsOverload(now time.Time, q *queue, first *entry) bool {
	patience := first.patience()
	if first.deadline.Sub(now) < patience/8 {
		return true
	}

	throughputKnown := !l.Stalls(now) && now.Sub(l.resumed) > patience/4
	return throughputKnown && l.needsMore(q, patience)
}

// needsMore reports whether the store needs more than d for the entries of a queue. Each entry costs two calls, a
// request and a release.
func (l *Limiter) needsMore(q *queue, d time.Duration) bool {
	return 2*q.entries.Len() > l.limit.callsIn(d)
}

// Full reports whether a queue rejects new callers. It does if it is overloaded and holds enough work for an eighth of
// its callers' patience. A longer queue would not keep the store any busier. While the store stalls, no queue is full,
// because the stall may end in time. A burst that finds the queue empty is not rejected either, because the store may
// have nothing else to do until the next one.
func (l *Limiter) Full(now time.Time, queue int) bool {
	q := &l.queues[queue]
	overloaded := now.Before(q.overloaded) && !l.Stalls(now)
	if !overloaded || !l.needsMore(q, q.patience/8) {
		return false
	}

	oldest := q.entries.Front().Value.(*entry)
	return now.Sub(oldest.since) > burstTime
}
