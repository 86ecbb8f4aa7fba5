// Package gate limits the requests that a client has in flight, so that more callers than the store can serve do not
// stop it from serving any.
//
// Without a limit, requests queue inside the store until each grant arrives after its caller has left. Here they queue
// before they cost anything: a request that waits has no goroutine, no owner id and no statement.
//
//   - limit.go finds how many requests may be in flight: enough to keep the store busy.
//   - The others wait in lanes, one for each kind of deadline. The lanes take turns (this file).
//   - lane.go notices that a lane cannot serve all its callers in time. Only then are callers turned away.
//
// So the gate gives a caller ErrOverloaded in two cases: its time ends while its request waits here ([Gate.Blame]), or its
// lane is overloaded and full when it comes ([Full.TurnsAway]). A caller without a time limit always waits. A third case,
// a client that is short of CPU time, is at the type door in package mutex.
//
// The package is pure, like package queue. Safety does not depend on it: it only delays requests.
package gate

import "time"

// Gate is the limit of one client. The zero value is ready to use.
type Gate struct {
	limit    limit
	calls    int       // requests and releases in flight
	requests int       // requests in flight
	sent     time.Time // when the last request was sent

	lanes    [Lanes]lane
	turn     int     // the lane that was served last
	admitted *Ticket // the one that Open is waking
}

// Need describes a caller for whom a request would be sent.
type Need struct {
	Urgent   bool      // the process is next in line for the name, or has just seen that a name of its set is free
	Since    time.Time // when the newest caller of its name came
	Deadline time.Time // when the caller stops waiting for an answer; zero: never
}

// Ticket is the turn of one name or set.
type Ticket struct {
	// Wake is called by [Gate.Open] when the turn has come. It should call [Gate.Admit] again, which then succeeds once.
	Wake func()

	patient entry  // for the caller with the latest deadline
	newest  *entry // for the caller who came last, if that needs another lane; a pointer keeps held locks small
}

// Admit reports whether a request may be sent now. If not, the ticket waits until it is woken, or until [Gate.Leave].
// Call Admit again when the callers change.
//
// One request serves any caller of its name. If the most patient one has a minute and the newest a second, the ticket
// waits in both lanes. The lane for a minute may hold a long batch, and that for a second may be overloaded.
func (g *Gate) Admit(now time.Time, t *Ticket, patient, newest Need) bool {
	if t.newest == nil && patient.lane(patient.Since) != newest.lane(newest.Since) {
		t.newest = &entry{}
	}
	if t == g.admitted || g.enter(now, t, &t.patient, patient) || t.newest != nil && g.enter(now, t, t.newest, newest) {
		g.admitted = nil
		g.Leave(t)
		return true
	}
	return false
}

// enter reports whether there is room and the entry need not wait behind others. If not, it puts the entry in its lane.
func (g *Gate) enter(now time.Time, t *Ticket, e *entry, need Need) bool {
	arrives := !e.waits()
	if arrives {
		e.ticket, e.since = t, now
	}
	e.from, e.deadline = later(need.Since, e.since), need.Deadline
	to := need.lane(e.from)
	l := &g.lanes[to]
	if arrives && l.queue.Len() == 0 && g.fits(now, l, e) { // it overtakes no entry that fits: Open has sent those
		g.endOverload(now, l)
		return true
	}
	revived := e.list == &g.lanes[e.lane].aside && !e.pressed(now) // by a new caller
	if arrives || revived || mustMove(e.lane, to) {
		e.lane = to
		e.moveTo(&l.queue)
		g.prolongOverload(now, l)
	}
	return false
}

// Leave ends the wait of a ticket, if it waits.
func (g *Gate) Leave(t *Ticket) {
	t.patient.leave()
	t.newest.leave()
	t.newest = nil
}

// Open wakes tickets while there is room. Call it whenever a request or a release is over, and after [Gate.UntilProbe].
func (g *Gate) Open(now time.Time) {
	for e := g.next(now); e != nil; e = g.next(now) {
		g.admitted, g.limit.heldBack = e.ticket, now
		g.Leave(e.ticket)
		e.ticket.Wake()
	}
	g.admitted = nil
}

// next returns the entry whose turn it is, or nil if none fits. Those that were set aside get only the room that is
// left, so a backlog delays no new caller when an overload has ended.
func (g *Gate) next(now time.Time) *entry {
	for i := range Lanes {
		turn := (g.turn + 1 + i) % Lanes
		l := &g.lanes[turn]
		if e := g.first(now, l); e != nil && g.fits(now, l, e) {
			g.turn = turn
			return e
		}
	}
	for i := range Lanes {
		l := &g.lanes[i]
		if last := l.aside.Back(); last != nil && g.fits(now, l, last.Value.(*entry)) { // it has the most time left
			return last.Value.(*entry)
		}
	}
	return nil
}

// fits reports whether there is room for the request of an entry in lane l.
func (g *Gate) fits(now time.Time, l *lane, e *entry) bool {
	switch {
	case g.requests < g.limit.guess(now), g.idleFor(now) >= g.limit.target(): // for the latter see UntilProbe
		return true
	case now.Before(l.overloaded) && !e.deadline.IsZero() && g.requests >= g.limit.inTime(now, e.deadline):
		return false // only in an overload: before that, the rate may still be rising
	}
	return g.calls < g.limit.allowed(now, e.deadline)
}

// idleFor returns for how long no request was sent or answered.
func (g *Gate) idleFor(now time.Time) time.Duration { return now.Sub(later(g.sent, g.limit.heard)) }

// UntilProbe returns when to call Open although nothing has happened. One request then goes beyond the limit: those in
// flight may all hang, on a dead connection or on locked rows, while the store could serve others.
func (g *Gate) UntilProbe(now time.Time) time.Duration {
	target := g.limit.target()
	return target - g.idleFor(now)%target
}

// Waiting returns the number of entries in all lanes.
func (g *Gate) Waiting() (n int) {
	for i := range g.lanes {
		n += g.lanes[i].queue.Len() + g.lanes[i].aside.Len()
	}
	return n
}

// Cause is why the callers of a ticket have no lock.
type Cause uint8

// The causes.
const (
	Elsewhere Cause = iota // the gate has no part in it
	Overload               // the store answers, but had no room for their request
	Outage                 // their request was kept back because the store answers nothing
)

// Blame returns why the callers of a ticket have no lock. If the store has answered them before, that answer says more,
// unless their next request has waited here for longer than an answer takes.
func (g *Gate) Blame(now time.Time, t *Ticket, answered bool) Cause {
	switch e := &t.patient; {
	case !e.waits(), answered && now.Sub(e.since) <= g.limit.target():
		return Elsewhere
	case g.limit.stalls(now):
		return Outage
	}
	return Overload
}

// Call is a request or a release in flight.
type Call struct {
	sent    time.Time
	load    int // the calls in flight then, with this one
	ended   int // the calls that had ended then
	request bool
}

// Send counts a request that was admitted, until [Gate.End].
func (g *Gate) Send(now time.Time) Call {
	g.sent = now
	g.requests++
	c := g.Release(now)
	c.request = true
	return c
}

// Release counts a release or a clean-up, until [Gate.End]. These never wait here. But they take room from requests:
// otherwise a store could grant faster than it releases.
func (g *Gate) Release(now time.Time) Call {
	if g.calls++; g.calls == 1 {
		g.limit.heard = now
	}
	return Call{sent: now, load: g.calls, ended: g.limit.ended}
}

// Outcome is how a call has ended.
type Outcome uint8

// The outcomes.
const (
	Granted Outcome = iota
	Refused         // also the answer to a survey, which reads which names of a set are free
	Released
	Unanswered // it was given up
	Untimed    // its time says nothing about the load: an error, for example
)

// End reports that a call is over.
func (g *Gate) End(now time.Time, c Call, outcome Outcome) {
	if g.calls--; c.request {
		g.requests--
	}
	g.limit.observe(now, c, outcome)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
