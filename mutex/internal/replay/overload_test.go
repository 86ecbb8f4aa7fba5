package replay

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex/internal/gate"
)

// capacity is the locks a second of the server in these tests.
const capacity = 100

var second = patience{deadline: time.Second}

// traffic is one process on a small server, 1 ms away.
type traffic struct {
	*process
	lockOne       func(n int, done func(served bool)) // one caller of offer
	sent          int
	served, ended [100]int // the callers that were served, by the second in which they came, and by that of their Unlock
}

func newTraffic(t *testing.T, how patience) *traffic {
	w := seeded(t)
	w.server.cost, w.server.roundTrip = time.Second/capacity/2, always(ms)
	tr := &traffic{process: w.process(0)}
	tr.lockOne = func(n int, done func(bool)) { tr.lock(strconv.Itoa(n), how, work, done) }
	t.Cleanup(func() {
		w.run(time.Minute)
		assert.Empty(t, w.server.rows)
		assert.Zero(t, tr.gate.Waiting())
		assert.Less(t, w.slowest, unlockLimit)
	})
	return tr
}

// offer sends rate callers a second from now on, for d. It lets no time pass.
func (tr *traffic) offer(rate int, d time.Duration) {
	for i := range int(d * time.Duration(rate) / time.Second) {
		tr.after(time.Duration(i)*time.Second/time.Duration(rate), func() {
			tr.sent++
			second := tr.at / time.Second
			tr.lockOne(tr.sent, func(served bool) {
				if served {
					tr.served[second]++
					tr.ended[tr.at/time.Second]++
				}
			})
		})
	}
}

// expect sends a caller who must be served within limit.
func (tr *traffic) expect(t *testing.T, name string, how patience, limit time.Duration) {
	came := tr.at
	tr.lock(name, how, work, func(served bool) {
		assert.True(t, served, "%s at %v", name, came)
		assert.Less(t, tr.at-came, limit, "%s at %v", name, came)
	})
}

func (tr *traffic) batch(t *testing.T, n int, how patience) {
	for i := range n {
		tr.expect(t, fmt.Sprint("batch/", i), how, time.Minute)
	}
}

func TestLastingOverloadIsServedInEachSecond(t *testing.T) {
	for name, test := range map[string]struct {
		how   patience
		names int // zero: each caller has its own
		sets  bool
	}{
		"deadlines":         {how: second},
		"short deadlines":   {how: patience{deadline: 60 * ms}},
		"WithWait":          {how: patience{wait: 300 * ms}},
		"names that repeat": {how: second, names: 150},
		"sets":              {how: second, sets: true},
	} {
		for _, times := range []float64{0.5, 0.9, 2, 10} {
			t.Run(fmt.Sprintf("%s, %v times the capacity", name, times), func(t *testing.T) {
				tr, possible := newTraffic(t, test.how), capacity
				switch {
				case test.names > 0:
					tr.lockOne = func(n int, done func(bool)) { tr.lock(strconv.Itoa(n%test.names), test.how, work, done) }
				case test.sets:
					possible = capacity * 2 / 3 // a survey is a third call
					tr.lockOne = func(n int, done func(bool)) { tr.any(slots(strconv.Itoa(n), 3), false).lock(test.how, work, done) }
				}
				offered := int(times * float64(possible))
				tr.offer(offered, 12*time.Second)
				tr.run(time.Minute)
				if times < 1 {
					require.Equal(t, offered, slices.Min(tr.served[:12]), "%v", tr.served[:12])
				} else {
					require.GreaterOrEqual(t, slices.Min(tr.ended[4:12]), possible*8/10, "%v", tr.ended[:12])
				}
			})
		}
	}
}

func TestDistantServerIsKeptBusy(t *testing.T) {
	pace.Long(t)
	const usual = 2500 // of 3,700 that fit into its statements
	tr := newTraffic(t, second)
	tr.server.cost, tr.server.roundTrip, tr.server.shares = 30*time.Microsecond, tr.between(250*ms, 290*ms), true
	tr.offer(usual, 14*time.Second)
	tr.run(2 * time.Second)
	tr.offer(usual, 8*time.Second)
	tr.run(time.Minute)
	assert.Greater(t, slices.Min(tr.served[:12]), usual*9/10, "%v", tr.served[:14])
	assert.Equal(t, []int{usual, usual}, tr.served[12:14])
}

func TestBurstThatFitsItsTimeIsServed(t *testing.T) {
	for name, how := range map[string]patience{"deadlines": {deadline: 4 * time.Second}, "TryLock": {try: true}} {
		t.Run(name, func(t *testing.T) {
			tr := newTraffic(t, how)
			tr.offer(capacity/10, 9*time.Second)
			tr.run(time.Second)
			tr.batch(t, 3*capacity, how)
			tr.run(time.Minute)
			require.Len(t, tr.holds, tr.sent+3*capacity)
		})
	}
}

func TestStallWithinTheCallersTimeCostsNobody(t *testing.T) {
	for _, rate := range []int{100, 500} {
		for _, away := range []time.Duration{ms / 5, 2 * ms, 50 * ms} {
			for _, shares := range []bool{false, true} {
				t.Run(fmt.Sprint(rate, " a second, ", away, " away, shared ", shares), func(t *testing.T) {
					tr := newTraffic(t, patience{wait: time.Second})
					tr.server.cost, tr.server.roundTrip, tr.server.shares = ms/20, always(away), shares
					tr.offer(rate, 12*time.Second)
					for _, stall := range []time.Duration{300 * ms, 1200 * ms, 1500 * ms} {
						tr.run(3 * time.Second)
						tr.server.mute = tr.at + stall
					}
					tr.run(time.Minute)
					require.Len(t, tr.holds, tr.sent, "%v", tr.served[:12])
				})
			}
		}
	}
}

func TestCallersDoNotPileUp(t *testing.T) {
	for how, limit := range map[patience]time.Duration{second: time.Second, {try: true}: attempt} {
		tr := newTraffic(t, how)
		tr.offer(10*capacity, 4*limit)
		tr.run(2 * limit)
		for range 100 {
			tr.run(limit / 50)
			require.Less(t, tr.gate.Waiting(), int(capacity*limit.Seconds()/4), "%+v at %v", how, tr.at)
		}
	}
}

func TestSlowReleasesHoldRequestsBack(t *testing.T) {
	w := seeded(t)
	w.server.shares, w.server.releaseCost = true, time.Second/capacity
	p := w.process(0)
	for i := range 10 * capacity * 10 {
		w.after(time.Duration(i)*time.Second/capacity/10, func() { p.lock(strconv.Itoa(i), second, work, func(bool) {}) })
	}
	w.run(time.Hour)
	require.Less(t, w.slowest, unlockLimit)
}

func TestOverloadStarvesNobody(t *testing.T) {
	overloaded := func(t *testing.T) *traffic {
		tr := newTraffic(t, second)
		tr.offer(4*capacity, 8*time.Second)
		tr.run(2 * time.Second)
		return tr
	}
	t.Run("callers without a deadline", func(t *testing.T) {
		tr := overloaded(t)
		for range 5 {
			tr.expect(t, "job", patience{}, 2*time.Second)
		}
	})
	t.Run("the process keeps its place in line", func(t *testing.T) {
		tr := overloaded(t)
		other := tr.world.process(1)
		other.lock("job", patience{}, 3*time.Second, func(bool) {
			other.lock("job", patience{try: true}, 0, func(served bool) { assert.False(t, served) })
		})
		tr.run(200 * ms)
		tr.expect(t, "job", patience{}, 4*time.Second)
		tr.run(500 * ms)
		tr.batch(t, 2*capacity, patience{})
	})
	t.Run("callers with a tenth of a second delay no patient caller, of their name or of another", func(t *testing.T) {
		tr := overloaded(t)
		for n := range 100 {
			if tr.lock("0", patience{deadline: 100 * ms}, work, func(bool) {}); n%20 == 0 {
				tr.expect(t, strconv.Itoa(-n), patience{deadline: 5 * time.Second}, time.Second)
			}
			tr.run(20 * ms)
		}
	})
	t.Run("callers with too little time do not block those with just enough", func(t *testing.T) {
		tr := overloaded(t)
		for n := range 100 {
			if tr.lock(fmt.Sprint("short/", n), patience{deadline: 150 * ms}, work, func(bool) {}); n%10 == 0 {
				tr.expect(t, fmt.Sprint("enough/", n), patience{deadline: 390 * ms}, time.Second)
			}
			tr.run(20 * ms)
		}
	})
}

func TestHandlersAreServedBesideABatch(t *testing.T) {
	minute := patience{deadline: time.Minute}
	for name, how := range map[string]patience{"with a minute": minute, "without a limit": {}} {
		t.Run("in each second, beside a batch "+name, func(t *testing.T) {
			tr := newTraffic(t, second)
			tr.offer(capacity/4, 8*time.Second)
			tr.run(2 * time.Second)
			tr.batch(t, 4*capacity, how)
			tr.run(time.Minute)
			require.Equal(t, capacity/4, slices.Min(tr.served[:8]), "%v", tr.served[:8])
		})
	}
	for _, what := range []string{"name", "set"} {
		t.Run("although a patient caller of their "+what+" waits behind it", func(t *testing.T) {
			tr := newTraffic(t, second)
			tr.expect(t, "first", second, time.Second)
			tr.run(time.Second)
			tr.batch(t, 5*capacity, minute)
			tr.run(time.Second)
			lock := tr.name("job")
			if what == "set" {
				lock = tr.any(slots("job", 3), false).lock
			}
			lock(minute, work, func(served bool) { assert.True(t, served) })
			tr.run(time.Second)
			tr.lockOne = func(_ int, done func(bool)) { lock(second, work, done) }
			tr.offer(4, 2*time.Second)
			tr.run(time.Minute)
			require.Equal(t, []int{4, 4}, tr.served[3:5])
		})
	}
}

// behindABatch returns traffic in which a caller of "job" without a limit waits at the gate, behind five seconds of work.
func behindABatch(t *testing.T) *traffic {
	tr := newTraffic(t, second)
	tr.expect(t, "first", second, time.Second)
	tr.run(time.Second)
	tr.batch(t, 5*capacity, patience{})
	tr.run(time.Second)
	tr.expect(t, "job", patience{}, time.Minute)
	return tr
}

func TestTryLockBehindACallerAtTheGateWaitsForTheAnswer(t *testing.T) {
	tr := behindABatch(t)
	came := tr.at
	tr.lock("job", patience{try: true}, work, func(bool) {
		assert.True(t, tr.inside["job"], "it has left before the name was held")
		assert.Less(t, tr.at-came, time.Second)
	})
	tr.expect(t, "job", patience{}, time.Minute) // a further caller must not cost the TryLock its lane
}

func TestStoreThatFallsSilentIsNotCalledOverloaded(t *testing.T) {
	tr := behindABatch(t)
	blame := func() gate.Cause { return tr.gate.Blame(tr.now(), &tr.names["job"].rules.Ticket, false) }
	require.Equal(t, gate.Overload, blame())
	tr.server.mute = tr.at + 3*time.Second
	tr.run(time.Second)
	require.Equal(t, gate.Outage, blame())
	tr.run(2100 * ms)
	require.Equal(t, gate.Overload, blame())
}

func TestBurstsAfterAnOverloadAreServed(t *testing.T) {
	tr := newTraffic(t, patience{deadline: 2 * time.Second})
	tr.offer(4*capacity, 4*time.Second)
	tr.run(7 * time.Second)
	for range 4 {
		tr.batch(t, capacity, patience{deadline: 2 * time.Second})
		tr.run(2 * time.Second)
	}
}

func TestNameThatWasSetAsideServesNewCallers(t *testing.T) {
	tr := newTraffic(t, second)
	tr.expect(t, "first", second, time.Second)
	tr.run(time.Second)
	tr.offer(4*capacity, 8*time.Second)
	for i := range 2 * capacity { // too many for the lane, so most are set aside
		tr.lock(fmt.Sprint("job/", i), second, work, func(bool) {})
	}
	tr.run(600 * ms)
	tr.expect(t, fmt.Sprint("job/", capacity), patience{}, time.Second)
	served := 0
	for range 200 { // most of these are turned away
		tr.lock(fmt.Sprint("job/", capacity+1), second, work, func(ok bool) {
			if ok {
				served++
			}
		})
		tr.run(7 * ms)
	}
	require.Positive(t, served)
}
