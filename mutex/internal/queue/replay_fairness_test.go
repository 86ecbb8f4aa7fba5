//go:build !race

package queue_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// A lockFunc acquires a name or one name of a set, works, and unlocks it.
type lockFunc func(how patience, work time.Duration, done func(served bool))

func (p *process) name(name string) lockFunc {
	return func(how patience, work time.Duration, done func(bool)) { p.lock(name, how, work, done) }
}

// loop starts a caller who locks again and again.
func loop(lock lockFunc, work span) {
	lock(patience{}, work(), func(bool) { loop(lock, work) })
}

// loopers runs processes for d. Each has the given number of callers, who all lock the same name in a loop.
func loopers(t *testing.T, processes, callers int, work, d time.Duration) *world {
	w := seeded(t)
	for i := range processes {
		p := w.process(i)
		for range callers {
			loop(p.name("job"), always(work))
		}
	}
	w.run(d)
	return w
}

// occupy gives names to a process that does not renew them.
func (w *world) occupy(ttl time.Duration, names ...string) {
	for _, name := range names {
		w.server.acquire(store.Claim{Name: name, Owner: "holder/1", TTL: ttl})
	}
}

func (w *world) vacate(name string) { w.server.release(store.Claim{Name: name, Owner: "holder/1"}) }

func (w *world) longestWait() (most time.Duration) {
	for _, h := range w.holds {
		most = max(most, h.waited)
	}
	return most
}

// shares counts the grants of each process.
func (w *world) shares(processes int) []int {
	n := make([]int, processes)
	for _, h := range w.holds {
		n[h.process]++
	}
	return n
}

// spread returns the greatest ratio between the shares of two processes.
func spread(shares []int) float64 { return float64(slices.Max(shares)) / float64(slices.Min(shares)) }

func TestOneSeedGivesOneTrace(t *testing.T) {
	trace := func(seed uint64) []hold {
		w := newWorld(seed)
		for i := range 4 {
			p := w.process(i)
			loop(p.name("job"), w.between(0, 20*ms))
			loop(p.any(slots("small", 2), false).lock, w.between(0, 20*ms))
			loop(p.any(slots("large", 20), true).lock, w.between(0, 20*ms))
		}
		w.run(2 * time.Second)
		return w.holds
	}
	first := trace(*seed)
	require.Equal(t, first, trace(*seed))
	require.NotEqual(t, first, trace(*seed+1))
}

// TestProcessesTakeTurns logs the figures of the section "Fairness" in docs/performance.md.
func TestProcessesTakeTurns(t *testing.T) {
	for _, test := range []struct {
		processes int
		work, run time.Duration
		fair      float64 // the limit for the longest wait, as a multiple of the work of all others
	}{
		{2, 5 * time.Second, 10 * time.Minute, 1.2},
		{10, 20 * ms, time.Minute, 10},
		{10, time.Second, 5 * time.Minute, 1.2},
		{10, 5 * time.Second, 20 * time.Minute, 1.2},
	} {
		t.Run(fmt.Sprint(test.processes, " with ", test.work, " of work"), func(t *testing.T) {
			w := loopers(t, test.processes, 1, test.work, test.run)
			t.Log("longest wait:", w.longestWait())
			assert.Less(t, w.longestWait().Seconds(), test.fair*float64(test.processes-1)*test.work.Seconds())
			assert.Less(t, spread(w.shares(test.processes)), 1.2, "%v", w.shares(test.processes))
		})
	}
	t.Run("alone", func(t *testing.T) {
		assert.LessOrEqual(t, loopers(t, 1, 1, 20*ms, time.Minute).longestWait(), 5*ms)
	})
	t.Run("eight with ten callers each get nearly as much done as one", func(t *testing.T) {
		one, eight := loopers(t, 1, 10, 20*ms, 20*time.Second), loopers(t, 8, 10, 20*ms, 20*time.Second)
		assert.GreaterOrEqual(t, len(eight.holds), len(one.holds)*9/10)
		assert.Less(t, spread(eight.shares(8)), 1.5, "%v", eight.shares(8))
	})
	t.Run("although they use handoffs", func(t *testing.T) {
		w := seeded(t)
		for i := range 4 {
			p := w.process(i)
			p.handsOff = true
			loop(p.name("job"), always(10*ms))
			loop(p.name("job"), always(10*ms))
		}
		w.run(10 * time.Second)
		assert.Greater(t, len(w.holds), int(10*time.Second/(18*ms)), "more than releases would allow")
		assert.Less(t, spread(w.shares(4)), 1.5, "%v", w.shares(4))
		assert.Less(t, w.longestWait(), time.Second)
	})
}

func TestBusyNameIsServedInEachSecond(t *testing.T) {
	p, ended := seeded(t).process(0), make([]int, 6)
	for range 5 * 200 {
		p.lock("job", patience{wait: time.Second}, 10*ms, func(served bool) {
			if served {
				ended[p.at/time.Second]++
			}
		})
		p.run(time.Second / 200)
	}
	assert.GreaterOrEqual(t, slices.Min(ended[:5]), 50, "of 55 that are possible: %v", ended[:5])
}

func TestNextProcessGetsTheLockQuickly(t *testing.T) {
	for _, waiting := range []int{1, 10} {
		holds := loopers(t, waiting+1, 1, 5*time.Second, 10*time.Minute).holds
		var gaps []time.Duration
		for i, h := range holds[1:] {
			gaps = append(gaps, h.from-holds[i].to)
		}
		slices.Sort(gaps)
		assert.Less(t, gaps[len(gaps)/2], 90*ms, "%d wait", waiting)
		assert.Less(t, slices.Max(gaps), 200*ms, "%d wait", waiting)
	}
}

// callsPerSecond lets the processes settle, and then counts their calls.
func (w *world) callsPerSecond() float64 {
	w.run(30 * time.Second)
	before := w.server.calls
	w.run(30 * time.Second)
	return float64(w.server.calls-before) / 30
}

func TestManyProcessesPollNoMoreOftenThanFew(t *testing.T) {
	for _, waiting := range []int{1, 10, 100} {
		w := seeded(t)
		w.occupy(time.Hour, "job")
		for i := range waiting {
			loop(w.process(i).name("job"), always(0))
		}
		assert.Less(t, w.callsPerSecond(), 17.0, "%d wait", waiting)
	}
}

func TestLockOfACrashedHolderIsTakenAtItsExpiry(t *testing.T) {
	for n := range 10 {
		w, left := seeded(t), ttl-time.Duration(n)*1234*ms
		w.occupy(left, "job")
		w.process(0).lock("job", patience{}, 0, func(bool) {})
		w.run(ttl + time.Second)
		require.Len(t, w.holds, 1)
		assert.LessOrEqual(t, w.holds[0].from-left, 30*ms)
	}
}

func TestCrashOfTheNextProcessDelaysTheOthersBriefly(t *testing.T) {
	for n := range 20 {
		w := seeded(t)
		w.occupy(time.Hour, "job")
		next := w.process(0)
		for _, p := range []*process{next, w.process(1)} {
			p.lock("job", patience{}, 0, func(bool) {})
			w.run(time.Second)
		}
		next.crashed = true
		w.run(time.Duration(n) * 43 * ms)
		w.vacate("job")
		w.run(1400 * ms)
		assert.Equal(t, []int{0, 1}, w.shares(2))
	}
}
