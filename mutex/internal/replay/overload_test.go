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

// capacity is the number of locks per second that the server in these tests completes.
const capacity = 100

var second = patience{deadline: time.Second}

// traffic is one process that uses a small server with a latency of 1 ms.
type traffic struct {
	*process
	lockOne       func(n int, done func(served bool)) // starts the nth caller of offer
	sent          int
	served, ended [100]int // the served callers, by the second of their arrival and of their Unlock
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

// offer schedules rate callers per second for the next d. It does not advance the clock.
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
		names int // if zero, each caller has its own name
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
					possible = capacity * 2 / 3 // the bulk read is a third call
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

func TestLanesThatOverloadTheStoreOnlyTogetherAreServed(t *testing.T) {
	tr := newTraffic(t, second)
	tr.lockOne = func(n int, done func(bool)) {
		tr.lock(strconv.Itoa(n), patience{deadline: pick(tr.Rand, 1500*ms, 1700*ms)}, 100*ms, done)
	}
	tr.offer(6*capacity/5, 30*time.Second)
	tr.run(time.Minute)
	require.Greater(t, slices.Min(tr.ended[15:30]), capacity*9/10, "%v", tr.ended[:30])
}

func TestDistantServerIsKeptBusy(t *testing.T) {
	pace.Long(t)
	const usual = 2500 // of 3,700 that fit into its statements
	tr := newTraffic(t, second)
	tr.server.cost, tr.server.roundTrip, tr.server.batches = 30*time.Microsecond, tr.between(250*ms, 290*ms), true
	tr.offer(usual, 14*time.Second)
	tr.run(2 * time.Second)
	tr.offer(usual, 8*time.Second)
	tr.run(time.Minute)
	assert.Greater(t, slices.Min(tr.served[:12]), usual*9/10, "%v", tr.served[:14])
	assert.Equal(t, []int{usual, usual}, tr.served[12:14])
}

func TestLastingOverloadOfADistantServerHasNoDeepDip(t *testing.T) {
	pace.Long(t)
	tr := newTraffic(t, second)
	usual := tr.between(252*ms, 270*ms)
	tr.server.cost, tr.server.batches = 30*time.Microsecond, true
	tr.server.roundTrip = func() time.Duration { // one statement in fourteen needs a second round trip
		return usual() + pick(tr.Rand, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 250*ms)
	}
	tr.offer(5000, 45*time.Second) // the baseline would expire twice in that time
	tr.run(time.Minute)
	assert.Greater(t, slices.Min(tr.served[5:45]), 1500, "of 3,600 that fit into its statements: %v", tr.served[:45])
}

func TestFastServerServesEverybodyWhileTheBaselineIsMeasuredAfterABurst(t *testing.T) {
	pace.Long(t)
	const usual = 8000 // of a capacity of 9,000
	tr := newTraffic(t, second)
	tr.server.cost, tr.server.batches = time.Second/9000/2, true
	tr.offer(usual/10, 12*time.Second)
	tr.run(12 * time.Second)
	tr.offer(usual, 11*time.Second)
	tr.offer(2*usual, 3*time.Second)
	tr.run(time.Minute)
	assert.Equal(t, usual, slices.Min(tr.served[17:23]), "%v", tr.served[12:23])
}

func TestRequestThatTheGateHasKeptIsNoPoll(t *testing.T) {
	tr := behindABatch(t)
	tr.run(time.Minute)
	require.Zero(t, tr.server.polls)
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
			for _, batches := range []bool{false, true} {
				t.Run(fmt.Sprint(rate, " per second, ", away, " away, batched ", batches), func(t *testing.T) {
					tr := newTraffic(t, patience{wait: time.Second})
					tr.server.cost, tr.server.roundTrip, tr.server.batches = ms/20, always(away), batches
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
		tr.offer(10*capacity, 8*limit)
		tr.run(2 * limit)
		for range 300 {
			tr.run(limit / 50)
			require.Less(t, tr.gate.Waiting(), int(capacity*limit.Seconds()/4), "%+v at %v", how, tr.at)
		}
	}
}

func TestSlowReleasesHoldRequestsBack(t *testing.T) {
	w := seeded(t)
	w.server.batches, w.server.releaseCost = true, time.Second/capacity
	p := w.process(0)
	for i := range 10 * capacity * 10 {
		w.after(time.Duration(i)*time.Second/capacity/10, func() { p.lock(strconv.Itoa(i), second, work, func(bool) {}) })
	}
	w.run(time.Hour)
	require.Less(t, w.slowest, unlockLimit)
}

// Each grant takes 20 ms, as with a slow trigger, and two statements run at a time. Releases cost nothing, so nearly all
// calls in flight are requests.
func TestServerWithSlowGrantsAndQuickReleasesIsKeptBusy(t *testing.T) {
	for _, how := range []patience{second, {wait: time.Second}} {
		for idle := range pace.Scale(20, 3) { // the baseline is measured at a different moment of each overload
			tr := newTraffic(t, how)
			tr.server.cost, tr.server.roundTrip, tr.server.batches = ms/20, tr.between(ms/2, 3*ms), true
			tr.acquires.cost = 2 * time.Second / capacity
			tr.run(time.Duration(idle) * time.Second)
			tr.offer(capacity/10, 5*time.Second)
			tr.run(5 * time.Second)
			tr.offer(8*capacity, 12*time.Second)
			tr.run(time.Minute)
			served := tr.ended[idle+6 : idle+17]
			assert.GreaterOrEqual(t, mean(served), 0.5*capacity, "%+v after %d s: %v", how, idle, served)
		}
	}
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
	t.Run("the process keeps its next-waiter row", func(t *testing.T) {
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
	t.Run("a name whose patient caller has left does not block the lane of that caller", func(t *testing.T) {
		tr := overloaded(t)
		tr.offer(capacity, 10*time.Second)
		for i := range capacity {
			tr.lock(fmt.Sprint("before/", i), patience{deadline: 6 * time.Second}, work, func(bool) {})
		}
		tr.lock("job", patience{deadline: 1700 * ms}, work, func(bool) {})
		tr.expect(t, "behind", patience{deadline: 6 * time.Second}, 4*time.Second)
		for range 1000 {
			tr.lock("job", patience{deadline: 40 * ms}, work, func(bool) {})
			tr.run(5 * ms)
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
	for name, how := range map[string]patience{"with a minute": minute, "without a deadline": {}} {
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

// behindABatch returns traffic in which a caller of "job" has no deadline, and waits in the limiter behind five seconds
// of work.
func behindABatch(t *testing.T) *traffic {
	tr := newTraffic(t, second)
	tr.expect(t, "first", second, time.Second)
	tr.run(time.Second)
	tr.batch(t, 5*capacity, patience{})
	tr.run(time.Second)
	tr.expect(t, "job", patience{}, time.Minute)
	return tr
}

func TestTryLockBehindACallerAtTheGateWaitsForTheResponse(t *testing.T) {
	tr := behindABatch(t)
	came := tr.at
	tr.lock("job", patience{try: true}, work, func(bool) {
		assert.True(t, tr.inside["job"], "it has left before the name was held")
		assert.Less(t, tr.at-came, time.Second)
	})
	tr.expect(t, "job", patience{}, time.Minute) // a further caller must not cost the TryLock its lane
}

func TestStoreThatFallsSilentIsNotCalledOverloaded(t *testing.T) {
	tr := newTraffic(t, patience{deadline: 5 * time.Second})
	full := func() (seen bool) {
		for range 100 {
			tr.run(5 * ms)
			seen = seen || tr.gate.Full(tr.now(), gate.Lane(tr.now(), tr.now().Add(5*time.Second)))
		}
		return seen
	}
	tr.offer(4*capacity, 16*time.Second)
	tr.run(10 * time.Second)
	require.True(t, full())
	require.False(t, tr.gate.Stalls(tr.now()))
	tr.server.mute = tr.at + 3*time.Second
	tr.run(2 * time.Second)
	require.False(t, full())
	require.True(t, tr.gate.Stalls(tr.now()))
	tr.run(time.Second)
	require.True(t, full())
}

func TestHandlerBetweenPatientCallersOfItsNameIsServed(t *testing.T) {
	tr := behindABatch(t)
	tr.expect(t, "job", second, time.Second)
	tr.expect(t, "job", patience{}, time.Minute)
}

func TestBurstAfterAPauseIsServedByADistantServer(t *testing.T) {
	tr := newTraffic(t, second)
	tr.server.cost, tr.server.roundTrip, tr.server.batches = ms/20, always(250*ms), true
	tr.offer(10, time.Second)
	tr.run(time.Minute)
	tr.batch(t, 500, patience{deadline: 400 * ms})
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
	for range 200 { // most of these are rejected
		tr.lock(fmt.Sprint("job/", capacity+1), second, work, func(ok bool) {
			if ok {
				served++
			}
		})
		tr.run(7 * ms)
	}
	require.Positive(t, served)
}

func TestRequestsThatHangBlockNoOtherName(t *testing.T) {
	tr := newTraffic(t, second)
	tr.offer(2, 10*time.Second)
	tr.run(1200 * ms)
	tr.server.locked = always(8 * time.Second)
	tr.batch(t, capacity/2, patience{})
	tr.server.locked = nil
	tr.run(time.Minute)
	require.Equal(t, 2, slices.Min(tr.served[:10]), "%v", tr.served[:10])
}

func TestNewClientIsServedAlthoughItsFirstResponsesAreTooLate(t *testing.T) {
	tr := newTraffic(t, second)
	tr.server.stall(1500 * ms)
	tr.offer(3*capacity, 20*time.Second)
	tr.run(time.Minute)
	require.Greater(t, mean(tr.ended[10:20]), 0.7*capacity, "%v", tr.ended[:20])
}

func TestDistantServerServesEverybodySoonAfterAnOutage(t *testing.T) {
	tr := newTraffic(t, second)
	tr.server.cost, tr.server.roundTrip, tr.server.batches = ms/30, always(250*ms), true
	tr.offer(200, 20*time.Second)
	tr.run(3 * time.Second)
	tr.server.mute = 11 * time.Second
	tr.run(time.Minute)
	tr.slowest = 0 // releases have waited for the end of the outage
	require.Equal(t, 200, slices.Min(tr.served[14:20]), "%v", tr.served[:20])
}

func TestServerThatHasMovedFarAwayServesEverybodyAgain(t *testing.T) {
	tr := newTraffic(t, patience{try: true})
	tr.server.cost /= 100
	tr.offer(capacity, 70*time.Second)
	tr.run(2 * time.Second)
	tr.server.roundTrip = always(2 * time.Second)
	tr.run(2 * time.Minute)
	require.Equal(t, capacity, slices.Min(tr.served[45:70]), "%v", tr.served[:70])
}
