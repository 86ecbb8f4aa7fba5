package limiter_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
)

// In the tests of this file, the database could serve every caller, so the limiter must not reject them.

// fast returns a database whose capacity is far above the load.
func fast(latency, jitter time.Duration) profile {
	return profile{capacity: 20_000, latency: latency, jitter: jitter}
}

func TestLoadBelowTheCapacityIsServed(t *testing.T) {
	for name, p := range map[string]profile{"a busy database": small, "jitter": fast(5*ms, 400*ms), "a distant database": fast(450*ms, 0)} {
		simulate(t, name, p, func(s *service) { s.expectPercent(98, s.offer(capacity*9/10, 5*second, handler)) })
	}
}

func TestBurstThatFitsItsTimeIsServed(t *testing.T) {
	simulate(t, "by a small database", small, func(s *service) {
		s.offer(10, 2*second, handler)
		s.expectPercent(100, s.burst(3*capacity, caller{deadline: 4 * second}))
	})
	simulate(t, "by a distant database, for a new, a busy and an idle client", fast(250*ms, 0), func(s *service) {
		for _, idle := range []time.Duration{0, 0, time.Minute} {
			time.Sleep(idle)
			s.expectPercent(100, s.burst(300, caller{deadline: 700 * ms}))
			s.offer(10, 2*second, handler)
		}
	})
}

func TestStallWithinTheCallersTimeCostsNobody(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for _, latency := range []time.Duration{ms / 5, 50 * ms} {
		simulate(t, fmt.Sprint(latency, " away"), fast(latency, 0), func(s *service) {
			for _, d := range []time.Duration{0, 300 * ms, 1200 * ms, 1500 * ms} {
				s.stall(d)
				s.expectPercent(100, s.offer(200, 3*second, waitsASecond))
			}
		})
	}
}

func TestEverybodyIsServedSoonAfterAnOutage(t *testing.T) {
	simulate(t, "on a distant database", fast(200*ms, 0), func(s *service) {
		s.offer(100, 2*second, handler)
		s.stall(4 * second)
		s.offer(100, 7*second, handler)
		s.expectPercent(100, s.offer(100, 2*second, handler))
	})
}

func TestClientAdaptsWithinAMinuteWhenTheLatencyRises(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for name, test := range map[string]struct {
		before      profile
		latency     time.Duration
		caller      caller
		rate, burst int
	}{
		"to 800 ms under a light load":        {fast(2*ms, 0), 800 * ms, waitsASecond, 20, 0},
		"to 1.5 s without batches":            {smallUnbatched, 1500 * ms, tries, 50, 0},
		"to 150 ms, long before a burst":      {fast(2*ms, 0), 150 * ms, handler, 1, 200},
		"to 600 ms while the client is idle":  {fast(2*ms, 0), 600 * ms, handler, 0, 200},
		"to 100 ms, which looks like a queue": {profile{capacity: 30, latency: 2 * ms}, 100 * ms, handler, 80, 0},

		// A batched call may wait for the statement before its own. It would then miss this deadline under any limit.
		"to 600 ms with deadlines of 1 s": {profile{latency: 2 * ms, unbatched: true}, 600 * ms, handler, 20, 0},
	} {
		simulate(t, name, test.before, func(s *service) {
			s.offer(max(test.rate, 20), 3*second, test.caller)
			after := fast(test.latency, 0)
			after.unbatched = test.before.unbatched
			s.become(after)
			s.meanwhile(test.rate, time.Minute, test.caller)
			time.Sleep(time.Minute)
			if test.burst > 0 {
				s.expectPercent(100, s.burst(test.burst, test.caller))
			} else {
				s.expectPercent(97, s.offer(test.rate, 10*second, test.caller))
			}
		})
	}
}

// The baseline expires after 20 s, just as the overload ends. The drain removes the queue but not the network's latency,
// and the limiter rejects callers for as long as the drain continues.
func TestDrainEndsWhenOnlyTheNetworkIsSlow(t *testing.T) {
	simulate(t, "an overloaded database has moved 400 ms away", small, func(s *service) {
		s.offer(10, 10*second, waitsASecond)
		s.become(profile{capacity: capacity, latency: 400 * ms})
		s.offer(130, 10*second, waitsASecond)
		s.expectPercent(85, s.offer(60, 20*second, waitsASecond))
	})
}

// The adaptive limit mistakes each of these situations for a queue, and rejects callers needlessly.
func TestFixedLimitServesCallersWhateverTheLatency(t *testing.T) {
	cfg := mutex.Config{MaxInFlight: 1000}
	simulateWith(t, "it jumps to 800 ms", fast(2*ms, 0), cfg, func(s *service) {
		s.offer(100, 3*second, waitsASecond)
		s.become(fast(800*ms, 0))
		s.expectPercent(99, s.offer(100, 11*second, waitsASecond))
	})
	simulateWith(t, "it rises to 800 ms within 6 s", fast(2*ms, 0), cfg, func(s *service) {
		pace.SkipUnlessExhaustive(s.T)
		s.running.Go(func() {
			for latency := 2 * ms; latency <= 800*ms; latency += 2 * ms {
				s.become(fast(latency, 0))
				time.Sleep(15 * ms)
			}
		})
		s.expectPercent(99, s.offer(100, 14*second, waitsASecond))
	})
	simulateWith(t, "it varies up to 1.5 s", fast(5*ms, 1495*ms), cfg, func(s *service) {
		pace.SkipUnlessExhaustive(s.T)
		s.expectPercent(99, s.offer(100, 14*second, caller{deadline: 5 * second}))
	})
	simulateWith(t, "it varies up to 300 ms before a burst", fast(5*ms, 295*ms), cfg, func(s *service) {
		s.offer(20, 5*second, handler)
		s.expectPercent(99, s.burst(500, handler))
	})
	simulateWith(t, "it jumps to 150 ms shortly before a burst", fast(2*ms, 0), cfg, func(s *service) {
		s.offer(20, 3*second, handler)
		s.become(fast(150*ms, 0))
		s.offer(20, 5*second, handler)
		s.expectPercent(99, s.burst(300, handler))
	})
}
