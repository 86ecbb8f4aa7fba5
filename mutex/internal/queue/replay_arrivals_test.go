//go:build !race

package queue_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In these tests, callers arrive as requests do, instead of locking in a loop.

// A service is several processes that serve requests under one name, or under a semaphore.
type service struct {
	processes int
	slots     int           // zero stands for a plain lock
	work      time.Duration // the mean
	roundTrip time.Duration
}

func (s service) String() string {
	return fmt.Sprintf("%d processes, %d slots, %v of work", s.processes, s.slots, s.work)
}

// start returns a function that sends a request to one of the processes.
func (s service) start(w *world) (request func(process int)) {
	w.server.roundTrip = w.between(s.roundTrip*4/5, s.roundTrip*6/5)
	work := w.between(s.work/2, s.work*3/2)

	locks := make([]lockFunc, s.processes)
	for i := range locks {
		p := w.process(i)
		p.handsOff = true
		locks[i] = p.name("invoice")
		if s.slots > 0 {
			locks[i] = p.any(slots("export", s.slots), false).lock
		}
	}
	return func(process int) { locks[process](patience{}, work(), func(bool) {}) }
}

// assertServed checks that all requests got their locks, and limits their mean wait and their calls of the store.
func (w *world) assertServed(t *testing.T, requests int, maxWait time.Duration, maxCalls float64) {
	t.Helper()
	require.Len(t, w.holds, requests)

	var waited time.Duration
	for _, h := range w.holds {
		waited += h.waited
	}
	wait := waited / time.Duration(requests)
	calls := float64(w.server.calls) / float64(requests)

	t.Logf("mean wait: %v; calls per lock: %.1f", wait, calls)
	assert.Less(t, wait, maxWait)
	assert.Less(t, calls, maxCalls)
}

func TestRequestsAtRandomTimesAreServedSoon(t *testing.T) {
	const requests = 3000
	for _, test := range []struct {
		service
		use   float64 // the part of the time for which an ideal lock would be held
		wait  time.Duration
		calls float64
	}{
		{service{2, 0, 5 * ms, ms / 2}, 0.5, 12 * ms, 2.4},
		{service{5, 0, 5 * ms, ms / 2}, 0.5, 20 * ms, 3},
		{service{10, 2, 5 * ms, ms / 2}, 0.5, 8 * ms, 4},
		{service{2, 30, 100 * ms, ms / 2}, 0.8, 15 * ms, 3.3},
		{service{10, 20, 50 * ms, 2 * ms}, 0.8, 50 * ms, 4.8},
	} {
		t.Run(test.String(), func(t *testing.T) {
			w := seeded(t)
			request := test.start(w)
			turn := (test.work + test.roundTrip) / time.Duration(max(test.slots, 1))
			for range requests {
				request(w.IntN(test.processes))
				w.run(time.Duration(w.ExpFloat64() * float64(turn) / test.use))
			}

			w.run(time.Minute)
			w.assertServed(t, requests, test.wait, test.calls)
		})
	}
}

func TestBurstOfRequestsIsServedSoon(t *testing.T) {
	const bursts = 20
	for _, test := range []struct {
		service
		wait  time.Duration
		calls float64
	}{
		{service{5, 0, 5 * ms, ms / 2}, 30 * ms, 3.6},
		{service{10, 2, 5 * ms, ms / 2}, 45 * ms, 8},
		{service{100, 0, 5 * ms, ms / 2}, 800 * ms, 3.3}, // a long line must not cost more calls per lock
	} {
		t.Run(test.String(), func(t *testing.T) {
			w := seeded(t)
			request := test.start(w)
			for range bursts {
				for process := range test.processes {
					request(process)
				}
				w.run(3 * time.Second)
			}
			w.assertServed(t, bursts*test.processes, test.wait, test.calls)
		})
	}
}

// A worker may have held a partition only briefly, for example because its work failed. That must not let it take most
// of the partitions of a worker that stops later.
func TestEarlierShortHoldGivesAWorkerNoAdvantage(t *testing.T) {
	const workers, partitions = 4, 40
	w := seeded(t)
	w.server.roundTrip = always(ms / 2)
	names := slots("partition", partitions)

	first := w.process(0).any(names, true)
	first.lock(patience{}, ms, func(bool) {})
	w.run(10 * ms)
	w.holds = nil

	w.occupy(3*time.Second, names...)
	for i := range workers {
		set := first
		if i > 0 {
			set = w.process(i).any(names, true)
		}
		for range partitions {
			set.lock(patience{}, time.Hour, func(bool) {})
		}
		w.run(4 * ms)
	}

	w.run(5 * time.Second)
	require.Len(t, w.holds, partitions)
	assert.Positive(t, slices.Min(w.shares(workers)), "%v", w.shares(workers))
}
