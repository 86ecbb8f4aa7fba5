// Package limiter is the concurrency limiter of a client. It limits the requests in flight, so that a store with more
// callers than it can serve still serves as many as it can.
//
// Without a limit, requests queue inside the store until every grant arrives after its caller has given up. With one,
// they queue in the client, where they cost nothing: a waiting request uses no goroutine or connection.
//
//   - limit.go finds out how many calls may be in flight, which is just enough to keep the store busy. round.go
//     measures the throughput and the latency for it.
//   - The other requests wait in separate queues for callers with similar deadlines. The queues take turns (this file).
//   - queue.go notices when a queue cannot serve all its callers in time. Only then does load shedding begin.
//   - handlers.go keeps a batch job from taking the room that callers with short deadlines need.
//
// For example, take a store that completes 100 locks per second, and 400 callers per second with a deadline of 1 s. A
// lock is two calls, a request and a release, so the limit settles at about 20 calls, which are 100 ms of work. The
// other requests wait. As soon as the first of them has waited for 250 ms while the queue holds more than a second of
// work, the queue is overloaded. From then on it keeps only 125 ms of work and rejects the callers that do not fit.
// About 100 callers per second get their lock, with most of their time left.
//
// A caller therefore gets ErrOverloaded in two cases: its deadline passes while its request waits here
// ([Limiter.KeepsBack]), or its queue is full when it arrives ([Limiter.Full]). Neither counts as overload while the
// store does not respond at all ([Limiter.Stalls]), and a caller without a deadline is never rejected. A third case, a
// client that is short of CPU time, is handled by the type cpuLimiter in package mutex.
//
// Like package queue, this package has no goroutines, locks or clock, and its caller passes in the time. Mutual
// exclusion does not depend on it, because it only delays requests.
package limiter

import "time"

// Limiter is the concurrency limiter of one client. The zero value is ready to use. It is not safe for concurrent use.
type Limiter struct {
	// Fixed, if it is not zero, is the number of calls that may be in flight. It replaces the adaptive limit. The
	// throughput is still measured, because the queues need it for load shedding.
	Fixed int

	// Lag is how long the latest grant took to reach the replicas. Callers need that time after the store has responded.
	Lag time.Duration

	// overtaken is the number of earlier requests that the latest grant has left behind, if that grant was quick. They
	// cannot form a queue, or the grant would have waited in it. So they do not count against the limit. Otherwise requests
	// that wait for locked rows would take up all the room.
	overtaken int

	// prompt is set if the latest request was granted within the normal latency. The cleanups in flight are then no queue
	// either, and do not count. Otherwise they do, because after a flood they keep the store busy for seconds. If they
	// always counted, cleanups that wait for locked rows would keep out all callers.
	prompt bool

	limit    limit
	calls    int       // requests, releases and cleanups in flight
	cleanups int       // cleanups in flight
	requests int       // requests in flight
	sent     time.Time // when the last request was sent
	number   int       // the number of that request
	resumed  time.Time // when the last stall or drain ended

	queues   [Queues]queue
	turn     int     // the queue that was served last
	admitted *Ticket // the ticket that Open is waking
	handlers handlers
}

// Need describes a caller on whose behalf a request would be sent.
type Need struct {
	Urgent   bool      // the process is next in line for the name, or has just seen that a name of its set is free
	Since    time.Time // when the caller arrived; for the most patient caller, the latest arrival for its name
	Deadline time.Time // when the caller gives up, or zero if it never does
}

// Ticket represents one name or set while its next request waits to be sent.
type Ticket struct {
	// Wake is called by [Limiter.Open] when it is the ticket's turn. It should call [Limiter.Admit] again, and that one call
	// then succeeds.
	Wake func()

	patient entry  // for the caller with the latest deadline
	hasty   *entry // for the earliest deadline, if that needs another queue; a pointer, to keep held locks small
}

// Admit reports whether a request may be sent now. If not, the ticket waits until it is woken, or until [Limiter.Leave]
// is called. Call Admit again whenever the callers change.
//
// One request can serve any caller of its name, so Admit takes two of them: patient has the latest deadline, and hasty
// the earliest. If one has a minute and the other a second, the ticket waits in both queues, because either queue may be
// the slower one. The first may hold a long batch job, and the second may be overloaded.
func (l *Limiter) Admit(now time.Time, t *Ticket, patient, hasty Need) bool {
	if t.hasty == nil && patient.queue(patient.Since) != hasty.queue(hasty.Since) {
		t.hasty = &entry{}
	}

	admitted := t == l.admitted
	if !admitted {
		admitted = l.enter(now, t, &t.patient, patient)
	}
	if !admitted && t.hasty != nil {
		admitted = l.enter(now, t, t.hasty, hasty)
	}

	if admitted {
		l.admitted = nil
		l.Leave(t)
	}
	return admitted
}

// enter reports whether the request of an entry may be sent now. If not, it makes the entry wait in the right queue.
func (l *Limiter) enter(now time.Time, t *Ticket, e *entry, need Need) bool {
	e.update(now, t, need)
	to := need.queue(e.from)
	l.handlers.notice(now, need)

	if e.waits() {
		if l.mustMove(now, e, to) {
			l.enqueue(now, e, to)
		}
		return false
	}

	q := &l.queues[to]
	if q.entries.Len() > 0 || !l.fits(now, e) {
		l.enqueue(now, e, to)
		return false
	}

	// The new entry overtakes no entry that fits, because Open has already woken those.
	l.endOverload(now, q)
	l.handlers.admit(e)
	return true
}

// endOverload ends the overload of an empty queue if the store has caught up, so that the next burst gets its chance.
func (l *Limiter) endOverload(now time.Time, q *queue) {
	if !now.Before(q.overloaded) {
		return
	}

	caughtUp := q.aside.Len() == 0 && l.calls <= l.limit.callsIn(l.limit.target()/4)
	if caughtUp {
		q.overloaded = time.Time{}
	}
}

// mustMove reports whether a waiting entry, whose callers now belong in the queue to, goes to the back of that queue.
//
// An entry that was set aside comes back when it gets a new caller. An entry moves if it now has less time, because it
// would block its old queue, or if it has become urgent, because it must not wait behind a batch job. An entry that
// merely has more time than before keeps its turn.
func (l *Limiter) mustMove(now time.Time, e *entry, to int) bool {
	revived := e.list == &l.queues[e.queue].aside && !e.pressed(now)
	switch {
	case revived:
		return true
	case to == e.queue, to == unlimitedQueue:
		return false
	case e.queue == urgentQueue, e.queue == unlimitedQueue:
		return true
	default:
		return to < e.queue // it has become urgent, or has less time
	}
}

// enqueue puts an entry at the back of a queue.
func (l *Limiter) enqueue(now time.Time, e *entry, to int) {
	q := &l.queues[to]
	e.queue = to
	e.moveTo(&q.entries)

	// An overload lasts until the queue has not been full for four times its callers' patience. A shorter lull may only
	// mean that the queue inside the store is growing, and this queue would then fill up until its callers time out.
	if l.Full(now, to) {
		q.overloaded = now.Add(4 * q.patience)
	}
}

// Leave removes a ticket from its queues. It does nothing if the ticket is not waiting.
func (l *Limiter) Leave(t *Ticket) {
	t.patient.leave()
	t.hasty.leave()
	t.hasty = nil
}

// Open wakes tickets for as long as there is room. Call it whenever a call has ended, and once every [Slack] while
// tickets are waiting.
func (l *Limiter) Open(now time.Time) {
	for e := l.next(now); e != nil; e = l.next(now) {
		l.admitted = e.ticket
		l.limit.heldBack = now

		overloaded := now.Before(l.queues[e.queue].overloaded)
		starved := overloaded || now.Sub(e.since) > l.limit.normal()
		if starved && !l.limit.draining(now) {
			l.limit.starved = now
		}

		l.handlers.admit(e)
		l.Leave(e.ticket)
		e.ticket.Wake()
	}
	l.admitted = nil
}

// next returns the entry whose turn it is, or nil if none fits. Entries that were set aside get only the room that is
// left over, so that the backlog of a past overload does not delay new callers.
func (l *Limiter) next(now time.Time) *entry {
	for i := range Queues {
		turn := (l.turn + 1 + i) % Queues
		e := l.first(now, &l.queues[turn])
		if e != nil && l.fits(now, e) {
			l.turn = turn
			return e
		}
	}

	for i := range Queues {
		last := l.queues[i].aside.Back() // the last has the most time left
		if last != nil && l.fits(now, last.Value.(*entry)) {
			return last.Value.(*entry)
		}
	}
	return nil
}

// fits reports whether there is room for the request of an entry.
func (l *Limiter) fits(now time.Time, e *entry) bool {
	if l.Fixed > 0 {
		return l.calls < l.Fixed
	}

	// The calls in flight may all hang, on a dead connection or on locked rows, while the store could serve others. So
	// if nothing moves, one more request is sent from time to time as a probe. A drain needs probes for the same
	// reason.
	probeDue := now.Sub(l.sent) > max(l.limit.target(), l.limit.previous/2)
	if probeDue && l.needsProbes(now) {
		return true
	}

	lag := min(l.Lag, e.deadline.Sub(now)/2) // l.Lag may be long out of date
	spare := l.limit.spare(now.Add(lag), e.deadline)
	guess := l.limit.guess(now, spare)
	if l.handlers.restrict(now, e) {
		spare = min(spare, l.handlers.spareForJobs(l.limit.baseline))
		// A wrong guess would cost the job nothing, but the handlers would fail.
		guess = l.limit.guess(now, spare) / jobRatio
	}
	if l.requests < guess {
		return true
	}

	// Releases may exceed the limit a little, so that they overlap with the next requests. Otherwise all requests would
	// travel in one batched statement and their releases in the next, and the store would be idle in between.
	allowed := l.limit.allowed(now, spare)
	if l.load() >= max(allowed*5/4, minCalls) {
		return false
	}

	// Those releases take some of a caller's spare time, so requests get less of it, unless the network alone needs it.
	forRequests := max(l.limit.callsIn(spare)*3/4, l.limit.callsIn(l.limit.baseline+Slack))
	if l.requests-l.overtaken >= max(min(allowed, forRequests), minCalls) {
		return false
	}

	// Once its batched statements are full, a SQL store queues requests separately from releases, so requests get only
	// half of the throughput.
	return l.requests < max(l.limit.callsIn(spare/2), fullCalls)
}

func (l *Limiter) needsProbes(now time.Time) bool { return l.Stalls(now) || l.limit.draining(now) }

// load returns the number of calls that count against the adaptive limit.
func (l *Limiter) load() int {
	if l.prompt {
		return l.calls - l.overtaken - l.cleanups
	}
	return l.calls - l.overtaken
}

// Waiting returns the number of entries in all queues.
func (l *Limiter) Waiting() (n int) {
	for i := range l.queues {
		n += l.queues[i].entries.Len() + l.queues[i].aside.Len()
	}
	return n
}

// KeepsBack reports whether the limiter is the reason why the callers of a ticket have no lock. If the store has
// responded to an earlier request of theirs, that response is the better explanation, unless the next request has
// waited here for longer than the target latency.
func (l *Limiter) KeepsBack(now time.Time, t *Ticket, responded bool) bool {
	if !t.patient.waits() {
		return false
	}
	return !responded || now.Sub(t.patient.since) > l.limit.target()
}

// Stalls reports whether no response has arrived for longer than the target latency. That is an outage, not an
// overload.
func (l *Limiter) Stalls(now time.Time) bool { return now.Sub(l.limit.heard) > l.limit.target() }

// Call is a request, a release or a cleanup in flight.
type Call struct {
	sent    time.Time
	number  int  // of a request, in the order of sending
	load    int  // the number of calls in flight when it was sent, including itself
	first   bool // it was sent before the first response
	request bool
	cleanup bool
}

// Send counts an admitted request as in flight, until [Limiter.End] is called.
func (l *Limiter) Send(now time.Time) Call {
	l.sent = now
	l.requests++
	l.number++
	c := l.SendRelease(now)
	c.request = true
	c.number = l.number
	return c
}

// SendRelease counts a release as in flight, until [Limiter.End] is called. Such calls never wait here, but they
// take room from requests. Otherwise a store could grant locks faster than it releases them.
func (l *Limiter) SendRelease(now time.Time) Call {
	l.calls++
	if l.calls == 1 {
		l.limit.wake(now)
	}
	return Call{sent: now, load: l.calls, first: l.limit.baseline == 0}
}

// SendCleanup is like [Limiter.SendRelease], for the release of an owner ID that was given up. No caller waits for it.
func (l *Limiter) SendCleanup(now time.Time) Call {
	l.cleanups++
	c := l.SendRelease(now)
	c.cleanup = true
	return c
}

// Outcome says how a call has ended.
type Outcome uint8

// The outcomes.
const (
	Granted Outcome = iota
	Refused         // also used for a bulk read of the names of a set
	Released
	Abandoned // the client stopped waiting for the response
	Untimed   // the duration says nothing about the load, for example because the call failed
)

// End records that a call is no longer in flight.
func (l *Limiter) End(now time.Time, c Call, outcome Outcome) {
	l.calls--
	if c.request {
		l.requests--
	} else if c.cleanup {
		l.cleanups--
	}

	switch outcome {
	case Granted:
		took := now.Sub(c.sent)
		l.prompt = took <= l.limit.normal()
		l.overtaken = 0
		if took < l.limit.baseline+Slack/2 {
			sentLater := l.number - c.number
			l.overtaken = max(l.requests-sentLater, 0)
		}
	case Abandoned:
		l.prompt = false
	case Refused, Released, Untimed:
	}

	l.overtaken = min(l.overtaken, l.requests)

	// After a stall or a drain, the measured throughput is too low for a while (see [Limiter.showsOverload]).
	if l.Stalls(now) || l.limit.draining(now) {
		l.resumed = now
	}

	l.limit.observe(now, c, outcome, l.calls)
}
