package scenario_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestWaitingSurvivesFaults checks fairness under faults, which needs the whole client. Package queue checks the
// bounds for a healthy store.
func TestWaitingSurvivesFaults(t *testing.T) {
	t.Run("a next-waiter row that a grant leaves behind keeps nobody waiting", func(t *testing.T) {
		var busy *world
		gaps := gaps(simulate(t, 30*time.Second, func(w *world) {
			busy = w
			for i := range 4 {
				w.loop(i, w.client(&wire{}), 10*time.Millisecond)
			}
		}))
		assert.Positive(t, busy.leftBehind)
		assert.Less(t, slices.Max(gaps), 100*time.Millisecond)
	})

	t.Run("hanging calls, lost responses, and a client that ignores next-waiter rows", func(t *testing.T) {
		for _, work := range []time.Duration{20 * time.Millisecond, time.Second} {
			duration := 5 * time.Minute
			grants := simulate(t, duration, func(w *world) {
				for i := range 5 {
					w.loop(i, w.client(&wire{hangs: 0.01, loses: 0.01, foreign: i == 0}), work)
				}
			})
			used := float64(len(grants)) * work.Seconds() / duration.Seconds()
			assert.Greater(t, used, map[time.Duration]float64{20 * time.Millisecond: 0.3, time.Second: 0.8}[work])
			others := shares(grants, 5)[1:]
			// The client that ignores next-waiter rows may leave the others only a few grants, so a difference of one
			// grant must not fail the test.
			assert.LessOrEqual(t, slices.Max(others), slices.Min(others)*3/2+3, "%v", others)
		}
	})
}

// shares counts the grants of each process.
func shares(grants []grant, processes int) []int {
	n := make([]int, processes)
	for _, g := range grants {
		n[g.process]++
	}
	return n
}

// gaps returns the sorted times for which the lock was free while it moved from one process to another.
func gaps(grants []grant) (all []time.Duration) {
	for i := 1; i < len(grants); i++ {
		if grants[i].process != grants[i-1].process {
			all = append(all, grants[i].from-grants[i-1].to)
		}
	}
	slices.Sort(all)
	return all
}

func ratio(a, b time.Duration) float64 { return float64(a) / float64(b) }
