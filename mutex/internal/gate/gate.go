// Package gate limits the requests that a client has in flight, so that more callers than the store can serve do not
// stop it from serving any.
//
// Without a limit, requests queue inside the store until each grant arrives after its caller has left. Here they queue
// before they cost anything: a request that waits has no goroutine, no owner id and no statement. window.go finds the
// limit, this file decides who goes next, and lane.go who need not wait at all.
//
// It is pure, like package queue. Safety does not depend on it: it only delays requests.
package gate

import (
	"container/heap"
	"container/list"
	"time"
)

// Gate is the limit of one client. The zero value is ready to use.
type Gate struct {
	window   window
	requests int       // in flight
	releases int       // in flight
	moved    time.Time // when the last request was sent

	lanes    [lanes]lane
	turn     int // the lane that was served last
	late     lateHeap
	admitted *Ticket // the one that Next has just returned
}

// Need describes a caller for whom a request would be sent.
type Need struct {
	Urgent   bool      // the request keeps a place in line, or uses an answer that will soon be too old
	Since    time.Time // when the newest caller of its name came
	GivesUp  time.Time // when it stops waiting for the gate; zero: never
	Deadline time.Time // when it stops waiting for the answer; zero: never
}

// Resembles reports whether two needs belong in one lane.
func (n Need) Resembles(other Need) bool { return n.lane(n.Since) == other.lane(other.Since) }

// lane returns the lane for a wait that begins at from.
func (n Need) lane(from time.Time) int {
	switch {
	case n.Urgent:
		return urgentLane
	case n.GivesUp.IsZero():
		return unlimitedLane
	}
	return laneFor(n.GivesUp.Sub(from))
}

// Ticket is a turn of one name or set.
type Ticket struct {
	// Wake is for the owner of the Gate, who calls it when [Gate.Next] returns this ticket.
	Wake func()

	since    time.Time     // when it began to wait; zero: it does not wait
	lateAt   time.Time     // zero: never
	time     time.Duration // how long it may wait in all, if there is a lateAt
	deadline time.Time

	lane    int
	element *list.Element // nil while it is late
	index   int           // in Gate.late
}

// Waits reports whether the ticket waits.
func (t *Ticket) Waits() bool { return !t.since.IsZero() }

func (t *Ticket) isLate(now time.Time) bool { return !t.lateAt.IsZero() && now.After(t.lateAt) }

// Admit reports whether a request may be sent now. If not, the ticket waits until [Gate.Next] returns it, or until
// [Gate.Leave]. Call Admit again when the need changes. The ticket keeps its turn, unless [mustMove] says otherwise.
func (g *Gate) Admit(now time.Time, t *Ticket, need Need) bool {
	if t == g.admitted {
		g.admitted = nil
		return true
	}
	if t.Waits() && t.element == nil {
		heap.Remove(&g.late, t.index)
	}
	arrives := !t.Waits()
	if arrives {
		t.since = now
	}
	lane := t.follow(need)
	if t.element != nil && mustMove(t.lane, lane) {
		g.lanes[t.lane].Remove(t.element)
		t.element = nil
	}
	switch l := &g.lanes[lane]; {
	case arrives && l.Len() == 0 && g.fits(now, t.deadline): // those in other lanes would have gone if they did fit
		t.since = time.Time{}
		return true
	case t.element != nil:
	case t.isLate(now):
		heap.Push(&g.late, t)
	default:
		if t.lane, t.element = lane, l.PushBack(t); g.isFull(now, l) {
			l.overloaded = now
		}
	}
	return false
}

// follow sets the times of a ticket, and returns the lane for this need.
func (t *Ticket) follow(need Need) int {
	from := later(need.Since, t.since)
	lane := need.lane(from)
	t.lateAt, t.deadline = time.Time{}, need.Deadline
	if lane >= limitedLane {
		t.time = need.GivesUp.Sub(from)
		t.lateAt = from.Add(t.time / lateAfter)
	}
	return lane
}

// Leave ends the wait of a ticket, if it waits.
func (g *Gate) Leave(t *Ticket) {
	switch {
	case !t.Waits():
	case t.element != nil:
		g.lanes[t.lane].Remove(t.element)
	default:
		heap.Remove(&g.late, t.index)
	}
	t.since, t.element = time.Time{}, nil
}

// Next returns a ticket whose wait is over, or nil. Its Admit succeeds once, if it comes before the next call of Next.
// Call Next until it returns nil whenever the load has fallen, and after [Gate.UntilProbe].
func (g *Gate) Next(now time.Time) *Ticket {
	if g.admitted = g.pick(now); g.admitted != nil {
		g.Leave(g.admitted)
	}
	return g.admitted
}

func (g *Gate) pick(now time.Time) *Ticket {
	for i := range lanes {
		lane := (g.turn + 1 + i) % lanes
		if t := g.first(now, lane); t != nil && g.fits(now, t.deadline) {
			g.turn = lane
			return t
		}
	}
	// Late requests get only the capacity that is left, so a backlog delays no new caller when an overload has ended.
	if len(g.late) > 0 {
		if t := g.late[0]; g.window.inTime(t.deadline.Sub(now)) && g.fits(now, t.deadline) {
			return t
		}
	}
	return nil
}

// first returns the first ticket of a lane that is not late. It moves those in front of it to the late ones.
func (g *Gate) first(now time.Time, lane int) *Ticket {
	for l := &g.lanes[lane]; l.Len() > 0; {
		t := l.Front().Value.(*Ticket)
		if !t.isLate(now) {
			return t
		}
		l.Remove(t.element)
		if t.element = nil; laneFor(t.time) == lane { // otherwise a caller with more time has joined it
			l.overloaded, l.time = now, t.time
		}
		heap.Push(&g.late, t)
	}
	return nil
}

// fits reports whether one more request may be sent, for a caller with this deadline.
func (g *Gate) fits(now, deadline time.Time) bool {
	limit := g.window.limit()
	if !deadline.IsZero() {
		limit = g.window.limitWithin(deadline.Sub(now))
	}
	return g.requests+g.releases < limit || now.Sub(g.moved) >= g.window.target(Granted)
}

// UntilProbe returns when to call Next although the load has not fallen. If no request was sent for as long as an answer
// may take, one goes beyond the limit: those in flight may all hang, on a dead connection or on locked rows, while the
// store could serve others.
func (g *Gate) UntilProbe(now time.Time) time.Duration {
	target := g.window.target(Granted)
	return target - now.Sub(g.moved)%target
}

// Delays reports whether the ticket waits, and has done so for longer than an answer may take.
func (g *Gate) Delays(now time.Time, t *Ticket) bool {
	return t.Waits() && now.Sub(t.since) > g.window.target(Granted)
}

// Silent reports whether the store has stopped answering. Then tickets wait because of an outage, not an overload.
func (g *Gate) Silent() bool { return g.window.silent }

// Waiting returns the number of tickets that wait.
func (g *Gate) Waiting() int {
	n := len(g.late)
	for i := range g.lanes {
		n += g.lanes[i].Len()
	}
	return n
}

// Request is a request in flight.
type Request struct{ requests, releases int } // in flight when it was sent

// Send counts a request that was admitted, until [Gate.End].
func (g *Gate) Send(now time.Time) Request {
	g.requests++
	g.moved = now
	return Request{g.requests, g.releases}
}

// End reports that a request is over.
func (g *Gate) End() { g.requests-- }

// Release counts a release, until [Gate.Released]. Releases never wait here. But they take room from requests:
// otherwise a store could grant faster than it releases.
func (g *Gate) Release() { g.releases++ }

// Released reports that a release is over.
func (g *Gate) Released() { g.releases-- }

// Answered reports how long the store took to answer a request.
func (g *Gate) Answered(now time.Time, r Request, kind Kind, took time.Duration) {
	g.window.observe(now, kind, r, took)
}

// Unanswered reports that a request was given up after this time.
func (g *Gate) Unanswered(now time.Time, took time.Duration) { g.window.miss(now, took) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
