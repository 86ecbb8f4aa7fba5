package dial

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// counting returns a Monitor and the number of its checks.
func counting(t *testing.T) (*Monitor, *atomic.Int64) {
	var checks atomic.Int64
	m := NewMonitor(t.Context(), func(time.Time) ([]Ping, bool) {
		checks.Add(1)
		return nil, false
	})
	t.Cleanup(m.Stop)
	return m, &checks
}

func call(m *Monitor, takes time.Duration) {
	defer m.Watch()()
	time.Sleep(takes)
}

func TestOnlyAnOverdueCallStartsACheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, checks := counting(t)
		call(m, minOverdue-1)
		call(m, time.Millisecond)
		assert.Zero(t, checks.Load())
		call(m, minOverdue+1)
		assert.EqualValues(t, 1, checks.Load())
	})
}

func TestThresholdFollowsTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, checks := counting(t)
		for range 5 {
			call(m, 2*time.Second)
		}
		learning := checks.Load()
		for range 100 {
			call(m, 2*time.Second)
		}
		assert.Equal(t, learning, checks.Load(), "a slow server gets no more pings")

		call(m, time.Millisecond)
		call(m, minOverdue+1)
		assert.Equal(t, learning+1, checks.Load(), "one fast call restores the threshold")
	})
}

func TestChecksAreAtLeastASecondApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, checks := counting(t)
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() { call(m, 2*time.Second) })
			call(m, 10*time.Millisecond)
		}
		calls.Wait()
		assert.InDelta(t, 10, checks.Load(), 1)
	})
}

func TestNoCheckReturnsWhileDeadConnectionsAreInThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var taken atomic.Bool
		m := NewMonitor(t.Context(), func(time.Time) ([]Ping, bool) {
			time.Sleep(time.Millisecond)
			taken.Store(true)
			return nil, false
		})
		began := time.Now()
		defer m.Watch()()
		synctest.Sleep(minOverdue) // until the overdue call has started a check
		m.Check(began)
		assert.True(t, taken.Load())
		m.Stop()
	})
}

func TestOnlyALateResponseSparesAConnectionItsPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 40 * time.Millisecond
		var since time.Time
		m := NewMonitor(t.Context(), func(at time.Time) ([]Ping, bool) {
			since = at
			return nil, false
		})
		call(m, roundTrip)

		began := time.Now()
		call(m, time.Second)
		m.Stop()

		assert.WithinRange(t, since, began.Add(roundTrip), began.Add(2*roundTrip))
	})
}

func TestStopWaitsForPings(t *testing.T) {
	for full, timeout := range map[bool]time.Duration{false: limits.Silence, true: fullPoolTimeout} {
		synctest.Test(t, func(t *testing.T) {
			dead := func(ctx context.Context) { <-ctx.Done() }
			m := NewMonitor(t.Context(), func(time.Time) ([]Ping, bool) { return []Ping{dead, dead}, full })
			began := time.Now()
			call(m, 2*minOverdue)
			m.Stop()
			call(m, time.Minute)
			m.Stop()
			assert.Equal(t, minOverdue+timeout+time.Minute, time.Since(began))
		})
	}
}
