// Package gate is the concurrency limiter of a client. It limits the requests in flight, so that a store with more
// callers than it can serve still serves as many as it can.
//
// Without a limit, requests queue inside the store until every grant arrives after its caller has given up. With one,
// they queue in the client, where they cost nothing: a waiting request uses no goroutine or connection.
//
//   - limit.go finds out how many calls may be in flight, which is just enough to keep the store busy. round.go
//     measures the throughput and the latency for it.
//   - The other requests wait in lanes, which are queues for callers with similar deadlines. The lanes take turns (this
//     file).
//   - lane.go notices when a lane cannot serve all its callers in time. Only then does load shedding begin.
//   - handlers.go keeps a batch job from taking the room that callers with short deadlines need.
//
// For example, take a store that completes 100 locks per second, and 400 callers per second with a deadline of 1 s. A
// lock is two calls, a request and a release, so the limit settles at about 20 calls, which are 100 ms of work. The
// other requests wait. As soon as the first of them has waited for 250 ms while the lane holds more than a second of
// work, the lane is overloaded. From then on it keeps only 125 ms of work and rejects the callers that do not fit.
// About 100 callers per second get their lock, with most of their time left.
//
// A caller therefore gets ErrOverloaded in two cases: its deadline passes while its request waits here
// ([Gate.KeepsBack]), or its lane is full when it arrives ([Gate.Full]). Neither counts as overload while the store
// does not respond at all ([Gate.Stalls]), and a caller without a deadline is never rejected. A third case, a client
// that is short of CPU time, is handled by the type cpuLimiter in package mutex.
//
// Like package queue, this package has no goroutines, locks or clock, and its caller passes in the time. Mutual
// exclusion does not depend on it, because it only delays requests.
package gate

import "time"

// Gate is the concurrency limiter of one client. The zero value is ready to use. It is not safe for concurrent use.
type Gate struct {
	// Fixed, if it is not zero, is the number of calls that may be in flight. It replaces the adaptive limit. The
	// throughput is still measured, because the lanes need it for load shedding.
	Fixed int

	// Lag is how long the latest grant took to reach the replicas. Callers need that time after the store has responded.
	Lag time.Duration

	// overtaken is the number of earlier requests that the latest grant has left behind, if that grant was quick. They
	// cannot form a queue, or the grant would have waited in it. So they do not count against the limit. Otherwise requests
	// that wait for locked rows would take up all the room.
	overtaken int

	// prompt is set if the latest request was granted within the normal latency. The cleanups in flight are then no queue
	// either, and do not count. Otherwise they do, because after a flood they keep the store busy for seconds.
	prompt bool

	limit    limit
	calls    int       // requests, releases and cleanups in flight
	cleanups int       // cleanups in flight
	requests int       // requests in flight
	sent     time.Time // when the last request was sent
	number   int       // the number of that request
	resumed  time.Time // when the last stall or drain ended

	lanes    [Lanes]lane
	turn     int     // the lane that was served last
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
	// Wake is called by [Gate.Open] when it is the ticket's turn. It should call [Gate.Admit] again, and that one call
	// then succeeds.
	Wake func()

	patient entry  // for the caller with the latest deadline
	hasty   *entry // for the earliest deadline, if that needs another lane; a pointer, to keep held locks small
}

// Admit reports whether a request may be sent now. If not, the ticket waits until it is woken, or until [Gate.Leave] is
// called. Call Admit again whenever the callers change.
//
// One request can serve any caller of its name, so Admit takes two of them: patient has the latest deadline, and hasty
// the earliest. If one has a minute and the other a second, the ticket waits in both lanes, because either lane may be
// the slower one. The first may hold a long batch job, and the second may be overloaded.
func (g *Gate) Admit(now time.Time, t *Ticket, patient, hasty Need) bool {
	if t.hasty == nil && patient.lane(patient.Since) != hasty.lane(hasty.Since) {
		t.hasty = &entry{}
	}
	if t == g.admitted || g.enter(now, t, &t.patient, patient) || t.hasty != nil && g.enter(now, t, t.hasty, hasty) {
		g.admitted = nil
		g.Leave(t)
		return true
	}
	return false
}

// enter reports whether the request of an entry may be sent now. If not, it makes the entry wait in the right lane.
func (g *Gate) enter(now time.Time, t *Ticket, e *entry, need Need) bool {
	e.update(now, t, need)
	to := need.lane(e.from)
	g.handlers.notice(now, need)
	if !e.waits() && g.passes(now, &g.lanes[to], e) {
		g.handlers.admit(e)
		return true
	}
	if !e.waits() || g.mustMove(now, e, to) {
		g.enqueue(now, e, to)
	}
	return false
}

// passes reports whether a new entry need not wait in lane l. It overtakes no entry that fits, because Open has already
// woken those. If the store has caught up, passes also ends the lane's overload, so that the next burst gets its chance.
func (g *Gate) passes(now time.Time, l *lane, e *entry) bool {
	if l.queue.Len() > 0 || !g.fits(now, e) {
		return false
	}
	if now.Before(l.overloaded) && l.aside.Len() == 0 && g.calls <= g.limit.callsIn(g.limit.target()/4) {
		l.overloaded = time.Time{}
	}
	return true
}

// mustMove reports whether a waiting entry, whose callers now belong in the lane to, goes to the back of that lane.
//
// An entry that was set aside comes back when it gets a new caller. An entry moves if it now has less time, because it
// would block its old lane, or if it has become urgent, because it must not wait behind a batch job. An entry that
// merely has more time than before keeps its turn.
func (g *Gate) mustMove(now time.Time, e *entry, to int) bool {
	revived := e.list == &g.lanes[e.lane].aside && !e.pressed(now)
	return revived || to != e.lane && to != unlimitedLane && (to < e.lane || e.lane < limitedLane)
}

// enqueue puts an entry at the back of a lane.
func (g *Gate) enqueue(now time.Time, e *entry, to int) {
	l := &g.lanes[to]
	e.lane = to
	e.moveTo(&l.queue)
	// An overload lasts until the lane has not been full for four times its callers' patience. A shorter lull may only
	// mean that the queue inside the store is growing, and the lane would then fill up until its callers time out.
	if g.Full(now, to) {
		l.overloaded = now.Add(4 * l.patience)
	}
}

// Leave removes a ticket from its lanes. It does nothing if the ticket is not waiting.
func (g *Gate) Leave(t *Ticket) {
	t.patient.leave()
	t.hasty.leave()
	t.hasty = nil
}

// Open wakes tickets for as long as there is room. Call it whenever a call has ended, and once every [Slack] while
// tickets are waiting.
func (g *Gate) Open(now time.Time) {
	for e := g.next(now); e != nil; e = g.next(now) {
		g.admitted, g.limit.heldBack = e.ticket, now
		if suffered := now.Before(g.lanes[e.lane].overloaded) || now.Sub(e.since) > g.limit.normal(); suffered && !g.limit.draining(now) {
			g.limit.starved = now
		}
		g.handlers.admit(e)
		g.Leave(e.ticket)
		e.ticket.Wake()
	}
	g.admitted = nil
}

// next returns the entry whose turn it is, or nil if none fits. Entries that were set aside get only the room that is
// left over, so that the backlog of a past overload does not delay new callers.
func (g *Gate) next(now time.Time) *entry {
	for i := range Lanes {
		turn := (g.turn + 1 + i) % Lanes
		if e := g.first(now, &g.lanes[turn]); e != nil && g.fits(now, e) {
			g.turn = turn
			return e
		}
	}
	for i := range Lanes {
		if last := g.lanes[i].aside.Back(); last != nil && g.fits(now, last.Value.(*entry)) { // the last has the most time left
			return last.Value.(*entry)
		}
	}
	return nil
}

// fits reports whether there is room for the request of an entry.
func (g *Gate) fits(now time.Time, e *entry) bool {
	if g.Fixed > 0 {
		return g.calls < g.Fixed
	}
	// The calls in flight may all hang, on a dead connection or on locked rows, while the store could serve others. So
	// if nothing moves, one more request is sent from time to time as a probe. A drain needs probes for the same
	// reason.
	probeDue := now.Sub(g.sent) > max(g.limit.target(), g.limit.previous/2)
	spare := g.limit.spare(now.Add(min(g.Lag, e.deadline.Sub(now)/2)), e.deadline) // the lag may be long out of date
	guess := g.limit.guess(now, spare)
	if g.handlers.restrict(now, e) {
		spare = min(spare, g.handlers.spareForJobs(g.limit.baseline))
		guess = g.limit.guess(now, spare) / jobRatio // A wrong guess would cost the job nothing, but the handlers would fail.
	}
	if g.requests < guess || probeDue && (g.Stalls(now) || g.limit.draining(now)) {
		return true
	}
	// Releases may exceed the limit a little, so that they overlap with the next requests. Otherwise all requests would
	// travel in one batched statement and their releases in the next, and the store would be idle in between.
	allowed := g.limit.allowed(now, spare)
	if g.load() >= max(allowed*5/4, minCalls) {
		return false
	}
	// Those releases take some of a caller's spare time, so requests get less of it, unless the network alone needs it.
	share := max(g.limit.callsIn(spare)*3/4, g.limit.callsIn(g.limit.baseline+Slack))
	if g.requests-g.overtaken >= max(min(allowed, share), minCalls) {
		return false
	}
	// Once its batched statements are full, a SQL store queues requests separately from releases, so requests get only
	// half of the throughput.
	return g.requests < max(g.limit.callsIn(spare/2), fullCalls)
}

// load returns the number of calls that count against the adaptive limit.
func (g *Gate) load() int {
	if g.prompt {
		return g.calls - g.overtaken - g.cleanups
	}
	return g.calls - g.overtaken
}

// Waiting returns the number of entries in all lanes.
func (g *Gate) Waiting() (n int) {
	for i := range g.lanes {
		n += g.lanes[i].queue.Len() + g.lanes[i].aside.Len()
	}
	return n
}

// KeepsBack reports whether the limiter is the reason why the callers of a ticket have no lock. If the store has
// responded to an earlier request of theirs, that response is the better explanation, unless the next request has
// waited here for longer than the target latency.
func (g *Gate) KeepsBack(now time.Time, t *Ticket, responded bool) bool {
	return t.patient.waits() && (!responded || now.Sub(t.patient.since) > g.limit.target())
}

// Stalls reports whether no response has arrived for longer than the target latency. That is an outage, not an
// overload.
func (g *Gate) Stalls(now time.Time) bool { return now.Sub(g.limit.heard) > g.limit.target() }

// Call is a request, a release or a cleanup in flight.
type Call struct {
	sent    time.Time
	number  int  // of a request, in the order of sending
	load    int  // the number of calls in flight when it was sent, including itself
	first   bool // it was sent before the first response
	request bool
	cleanup bool
}

// Send counts an admitted request as in flight, until [Gate.End] is called.
func (g *Gate) Send(now time.Time) Call {
	g.sent = now
	g.requests++
	g.number++
	c := g.SendRelease(now)
	c.request, c.number = true, g.number
	return c
}

// SendRelease counts a release as in flight, until [Gate.End] is called. Such calls never wait here, but they
// take room from requests. Otherwise a store could grant locks faster than it releases them.
func (g *Gate) SendRelease(now time.Time) Call {
	if g.calls++; g.calls == 1 {
		g.limit.wake(now)
	}
	return Call{sent: now, load: g.calls, first: g.limit.baseline == 0}
}

// SendCleanup is like [Gate.SendRelease], for the release of an owner ID that was given up. No caller waits for it.
func (g *Gate) SendCleanup(now time.Time) Call {
	g.cleanups++
	c := g.SendRelease(now)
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
func (g *Gate) End(now time.Time, c Call, outcome Outcome) {
	if g.calls--; c.request {
		g.requests--
	} else if c.cleanup {
		g.cleanups--
	}
	if outcome == Granted || outcome == Abandoned {
		g.prompt = outcome == Granted && now.Sub(c.sent) <= g.limit.normal()
	}
	if outcome == Granted && now.Sub(c.sent) < g.limit.baseline+Slack/2 {
		g.overtaken = max(g.requests-(g.number-c.number), 0) // all but those that were sent later
	} else if outcome == Granted {
		g.overtaken = 0
	}
	g.overtaken = min(g.overtaken, g.requests)
	// After a stall or a drain, the measured throughput is too low for a while (see [Gate.showsOverload]).
	if g.Stalls(now) || g.limit.draining(now) {
		g.resumed = now
	}
	g.limit.observe(now, c, outcome, g.calls)
}
