//go:build !race

package queue_test

import (
	"container/heap"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// The replay tests simulate processes and a database server to check how fairly processes wait
// for a lock.
//
// The simulation drives the real package queue and the real [store.Decide] from one goroutine and a heap of timed
// events. It needs no real time, and the same seed always gives the same trace. The code of package mutex around the
// queue is replaced by a simplified copy in replay_process_test.go, which has no concurrency limiter, batches, circuit
// breaker or store errors. With only one goroutine, the race detector has nothing to find, so its builds skip these tests.

const ms = time.Millisecond

var seed = flag.Uint64("seed", 1, "the seed of all tests")

var epoch = time.Unix(1e9, 0)

// A world is one simulation. It has a clock, a source of random numbers, a server, and a record of all locks.
type world struct {
	*rand.Rand
	at     time.Duration // since the epoch
	events events
	serial int // numbers the events and the owner IDs

	server server
	holds  []hold          // in the order of the grants
	inside map[string]bool // the names that are held

	overlaps int // the number of grants of a name that was still held
}

// A hold is the record of one lock, from its grant to the end of its work.
type hold struct {
	process          int
	from, to, waited time.Duration
}

// newWorld returns a world whose server has a latency of 4 ms ± 20 %.
func newWorld(seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), inside: map[string]bool{}}
	w.server = server{world: w, rows: rows{}, roundTrip: w.between(3200*time.Microsecond, 4800*time.Microsecond)}
	return w
}

// seeded returns the world for a test. If the test fails, the command that reproduces it is logged.
func seeded(t *testing.T) *world {
	w := newWorld(*seed)
	t.Cleanup(func() {
		assert.Zero(t, w.overlaps, "names with two holders")
		if t.Failed() {
			t.Logf("repeat: go test ./mutex/internal/queue -run %q -seed %d", t.Name(), *seed)
		}
	})
	return w
}

func (w *world) now() time.Time { return epoch.Add(w.at) }

// after schedules f to be called after d. Events for the same instant run in the order in which they were scheduled.
func (w *world) after(d time.Duration, f func()) {
	w.serial++
	heap.Push(&w.events, event{w.at + max(d, 0), w.serial, f})
}

// run advances the clock by d, and runs the events that become due.
func (w *world) run(d time.Duration) {
	end := w.at + d
	for len(w.events) > 0 && w.events[0].at <= end {
		e := heap.Pop(&w.events).(event)
		w.at = e.at
		e.do()
	}
	w.at = end
}

// timer calls a function at the time that was set last.
type timer struct {
	at    time.Time
	armed int
}

// set makes the timer call f at the given time instead of an earlier setting. The zero time stops the timer.
func (w *world) set(t *timer, at time.Time, f func()) {
	if at.Equal(t.at) {
		return
	}
	t.at = at
	t.armed++
	if armed := t.armed; !at.IsZero() {
		w.after(at.Sub(w.now()), func() {
			if t.armed == armed {
				t.at = time.Time{}
				f()
			}
		})
	}
}

// A span returns a duration, which may be random.
type span func() time.Duration

func always(d time.Duration) span { return func() time.Duration { return d } }

func (w *world) between(least, most time.Duration) span {
	return func() time.Duration { return least + w.N(most-least) }
}

type event struct {
	at     time.Duration
	serial int
	do     func()
}

func (e event) before(other event) bool {
	return e.at < other.at || e.at == other.at && e.serial < other.serial
}

// events is a heap with the earliest event first.
type events []event

func (h *events) Len() int           { return len(*h) }
func (h *events) Less(i, j int) bool { return (*h)[i].before((*h)[j]) }
func (h *events) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *events) Push(e any)         { *h = append(*h, e.(event)) }

func (h *events) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
