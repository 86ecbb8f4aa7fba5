package gate

import (
	"cmp"
	"math"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Kind is the kind of an answer. Each has its own times, because only a grant waits for the disk and the replicas.
type Kind uint8

// The kinds.
const (
	Granted Kind = iota
	Refused
	kinds
)

const (
	// Slack is how long requests may queue inside the store. That keeps shared statements full, and is short beside the
	// usual deadlines.
	Slack = 100 * time.Millisecond

	// A store that shares statements has two in flight, so these are the limits for a slow one and for one not yet known.
	minSize   = 2
	firstSize = minSize * store.MaxBatch

	// fewRequests are too few to call a small delay a queue. After a wrong guess the limit would be tiny, and on a distant
	// server it would need seconds to grow again.
	fewRequests = 16
)

// window finds how many requests may be in flight: as many as the store answers within the target time. By Little's law
// a store that takes t for an answer while n are in flight answers n/t in each unit of time.
type window struct {
	size int                  // zero: firstSize
	base [kinds]time.Duration // how long an answer takes without a queue; zero: not known

	answered time.Time // when the last answer came
	silent   bool      // a request sent after the last answer has been given up

	began   time.Time // of the current round of answers
	answers [kinds]sum
	last    sample // the round before

	slow     sample // the first of the latest rounds, if all of them took longer than the target
	slowSize int    // the size before that round
}

type sum struct {
	count, load, requests int
	took                  time.Duration
}

// sample is the mean of a round: an answer took this long while this many calls were in flight.
type sample struct {
	load     float64
	took     time.Duration
	requests float64 // the part of the load that was not releases
}

func (w *window) limit() int {
	if w.silent {
		return minSize
	}
	return cmp.Or(w.size, firstSize)
}

// target returns how long an answer may take. A request may have to wait for the statement before its own.
func (w *window) target(k Kind) time.Duration { return 2*w.base[k] + Slack }

// timeFor returns how long the store needs for n locks. Each is a request and a release.
func (w *window) timeFor(n int) time.Duration {
	return w.target(Granted) * time.Duration(2*n) / time.Duration(w.limit())
}

// inTime reports whether the store can grant a name within this time at all.
func (w *window) inTime(left time.Duration) bool { return left > w.base[Granted] }

// limitWithin is limit for a caller with this much time left. Half of its spare time may go into the store's queue.
func (w *window) limitWithin(left time.Duration) int {
	if !w.inTime(left) {
		return minSize // the store may have become faster, and only a request can find that out
	}
	share := min(float64(left/2+w.base[Granted]/2)/float64(w.target(Granted)), 1)
	return max(int(share*float64(w.limit())), minSize)
}

// miss notes a request that got no answer in this time. If no other has got one, the store's queue may be so long that
// each request is given up just before its turn. No answer would ever show that, so the queue has to run empty.
func (w *window) miss(now time.Time, took time.Duration) {
	w.silent = w.silent || took > w.target(Granted) && now.Sub(w.answered) >= took
}

// observe notes an answer.
func (w *window) observe(now time.Time, k Kind, r Request, took time.Duration) {
	w.answered, w.silent = now, false
	took = max(took, time.Microsecond)
	if took < w.base[k]/2 {
		w.answers[k] = sum{} // the store has become faster, and would be blamed for its earlier answers
	}
	w.base[k] = min(cmp.Or(w.base[k], took), took)
	if w.answers == [kinds]sum{} {
		w.began = now
	}
	s := &w.answers[k]
	*s = sum{s.count + 1, s.load + r.requests + r.releases, s.requests + r.requests, s.took + took}
	if s.count < w.limit() && now.Sub(w.began) < Slack {
		return
	}
	if w.answers[Granted].count > 0 { // quick refusals must not hide slow grants
		k, s = Granted, &w.answers[Granted]
	}
	w.resize(k, sample{float64(s.load) / float64(s.count), s.took / time.Duration(s.count), float64(s.requests) / float64(s.count)})
	w.answers = [kinds]sum{}
}

// resize follows a round of answers.
func (w *window) resize(k Kind, round sample) {
	before, target := w.last, w.target(k)
	w.last = round
	fit := func(load float64, took time.Duration) int {
		return max(int(math.Ceil(load*float64(target)/float64(took))), minSize)
	}
	switch {
	case round.took <= target:
		// The store could do more than it has shown. But one lucky round proves little, and releases that pile up prove
		// nothing: only one counts for each request.
		size := fit(round.requests, max(round.took, before.took)) + int(min(round.load-round.requests, round.requests))
		if w.slowSize == 0 { // no round was slow yet. Each step takes a round trip, so a distant server needs large ones
			size = max(size, 4*min(int(round.requests), firstSize))
		}
		w.size, w.slow = max(w.limit(), size), sample{}
		return
	case round.took <= target+w.base[k] && round.load < fewRequests:
		return // an extra round trip, on a new connection for example
	case w.slow == sample{}:
		w.slow, w.slowSize = round, w.limit()
	}
	if round.load <= minSize || independentOfLoad(w.slow, round) || before.load > round.load && independentOfLoad(before, round) {
		// The store or the network has become slower. There is no queue that fewer requests could shorten.
		w.base[k], w.size, w.slow = round.took, w.slowSize, sample{}
		return
	}
	w.size = fit(round.load, round.took)
}

// independentOfLoad reports whether two rounds show that at least twice the load takes at most a quarter longer.
func independentOfLoad(a, b sample) bool {
	if a.load > b.load {
		a, b = b, a
	}
	return b.load >= 2*a.load && b.took <= a.took+a.took/4
}
