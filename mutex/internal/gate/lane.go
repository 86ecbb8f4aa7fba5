package gate

import (
	"container/list"
	"math/bits"
	"time"
)

// lane has the tickets of similar callers, in order of arrival. The lanes take turns, so that neither a batch job with
// minutes of time nor a flood of hasty callers can starve the others.
type lane struct {
	list.List // of *Ticket

	overloaded time.Time     // when a ticket last became late here, or filled the lane
	time       time.Duration // how much time the last late ticket had
}

const (
	urgentLane    = iota
	unlimitedLane // for callers without a deadline
	limitedLane   // the first for callers with one; each further lane is for up to four times as much time
	lanes         = limitedLane + 6
)

func laneFor(left time.Duration) int {
	if left < 2*Slack { // these do not fit a busy store (see [window.limitWithin]), and must not block those who do
		return limitedLane
	}
	return min(limitedLane+(bits.Len64(uint64(left/Slack))+1)/2, lanes-1)
}

// mustMove reports whether a ticket changes lanes when its need changes. One that has become urgent cannot wait behind a
// batch. One that has less time now might never fit, and would block its old lane.
func mustMove(from, to int) bool {
	return from != to && (to == urgentLane || to >= limitedLane && (from < limitedLane || to < from))
}

// Full is a set of lanes that take no more callers.
type Full uint32

// For reports whether the lane of a caller with this much time is full.
func (f Full) For(left time.Duration) bool { return f&(1<<laneFor(left)) != 0 }

// Full returns the lanes in which a new caller would only make others late.
func (g *Gate) Full(now time.Time) (f Full) {
	for i := range g.lanes {
		if g.isFull(now, &g.lanes[i]) {
			f |= 1 << i
		}
	}
	return f
}

// isFull trusts its estimate only in an overload. That begins when a ticket becomes late, and ends when the lane has not
// been full for as long as its callers wait.
func (g *Gate) isFull(now time.Time, l *lane) bool {
	return l.Len() > 0 && !g.window.silent && now.Sub(l.overloaded) < l.time && Ample(g.window.timeFor(l.Len())) > l.time
}

// lateAfter is the part of its time after which a request is late, and lets others go first. The oldest request has the
// least time left for its work.
const lateAfter = 4

// Ample returns the time that a caller needs for this wait under overload: so much that it is far from becoming late.
// A short queue keeps the store as busy as a long one, and costs less.
func Ample(wait time.Duration) time.Duration { return lateAfter * lateAfter * wait }

// lateHeap has the ticket with the latest deadline on top: if that one cannot be served in time, none can.
type lateHeap []*Ticket

func (h lateHeap) Len() int           { return len(h) }
func (h lateHeap) Less(i, j int) bool { return h[i].deadline.After(h[j].deadline) }

func (h lateHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *lateHeap) Push(t any) {
	t.(*Ticket).index = len(*h)
	*h = append(*h, t.(*Ticket))
}

func (h *lateHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return t
}
