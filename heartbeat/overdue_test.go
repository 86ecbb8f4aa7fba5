package heartbeat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverdueLeasesShareARound(t *testing.T) {
	for _, stall := range []time.Duration{2 * time.Second, 14 * time.Second, 25 * time.Second} {
		m := newModel(t, 1)
		m.stable = true
		for range 200 {
			m.add(time.Second, 27*time.Second, stall)
			m.run(m.now + time.Microsecond)
		}
		require.Equal(t, 1, m.targets[0].sends, "the first lease has nothing to wait for")

		rounds, _ := m.plan.next(m.plan.wake())
		require.Len(t, rounds, 1)
		assert.Len(t, rounds[0], 199, "after a stall of %v", stall)
	}
}

func TestLeaseInDangerEndsTheWaitForARound(t *testing.T) {
	const now = time.Minute
	p := planner{random: func() float64 { return 0.5 }}
	add := func(left time.Duration) *schedule {
		s := &schedule{interval: time.Second, trust: 27 * time.Second}
		p.add(s, now+left-s.trust)
		return s
	}
	add(20 * time.Second)
	p.next(now)

	calm := add(20 * time.Second)
	assert.Equal(t, now+100*time.Millisecond, p.wake())

	add(100 * time.Millisecond)
	assert.Equal(t, now+2*time.Millisecond, p.wake())

	add(20 * time.Second)
	assert.Equal(t, now+2*time.Millisecond, p.wake(), "another lease does not postpone the round")

	p.reschedule(calm, now, 50*time.Millisecond)
	assert.Equal(t, now+time.Millisecond, p.wake(), "a clock jump has shortened the trust window")
}
