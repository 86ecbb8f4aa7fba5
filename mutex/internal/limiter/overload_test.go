package limiter_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
)

// capacity is the number of locks per second that a small database completes.
const capacity = 100

var (
	small          = profile{capacity: capacity, latency: 2 * ms}
	smallUnbatched = profile{capacity: capacity, latency: 2 * ms, unbatched: true}
)

// overload offers three times the capacity, and expects the given percentage of the capacity to be served. Three
// seconds after the overload, everybody must be served again.
func overload(c caller, percent int) func(*service) {
	return func(s *service) {
		s.offer(10, 2*second, c)
		s.offer(3*capacity, 2*second, c)
		s.expect(6*capacity*percent/100, s.offer(3*capacity, 6*second, c))
		s.offer(20, 3*second, c)
		s.expectPercent(100, s.offer(20, 2*second, c))
	}
}

func TestOverloadedDatabaseKeepsServing(t *testing.T) {
	simulate(t, "with the adaptive limit", small, overload(handler, 70))
	simulateWith(t, "with a fixed limit", small, mutex.Config{MaxInFlight: 20}, overload(handler, 85))
}

func TestOverloadOfEveryKind(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	simulate(t, "WithWait", small, overload(waitsASecond, 70))
	simulate(t, "short deadlines", small, overload(caller{deadline: 150 * ms}, 60))
	simulate(t, "long work", smallUnbatched, overload(caller{deadline: second, work: 400 * ms}, 95))
	simulate(t, "names that repeat", small, overload(caller{deadline: second, names: 150}, 70))
	simulate(t, "sets, which need a third call", smallUnbatched, overload(caller{deadline: second, slots: 3}, 63))
	simulate(t, "no batches", smallUnbatched, overload(handler, 95))
	simulate(t, "slow grants", profile{latency: 2 * ms, perGrant: 2 * second / capacity}, overload(handler, 55))
	simulate(t, "slow releases", profile{latency: 2 * ms, perRelease: 2 * second / capacity}, overload(handler, 75))
	simulate(t, "a distant database", profile{capacity: capacity, latency: 100 * ms}, overload(handler, 60))
	simulate(t, "two queues that are too much only together", small, func(s *service) {
		s.meanwhile(60, 20*second, caller{deadline: 1500 * ms})
		s.offer(60, 10*second, caller{deadline: 1700 * ms})
		s.expect(10*capacity/2*7/10, s.offer(60, 10*second, caller{deadline: 1700 * ms}))
	})
	simulate(t, "a burst in each second", small, func(s *service) {
		s.offer(10, second, handler)
		var all group
		for range 10 {
			for range 3 * capacity {
				s.start(&all, handler)
			}
			time.Sleep(second)
		}
		s.expect(10*capacity*85/100, &all)
	})
	simulate(t, "the first responses are too late", smallUnbatched, func(s *service) {
		s.stall(1500 * ms)
		s.offer(3*capacity, 10*second, handler)
		s.expect(5*capacity*65/100, s.offer(3*capacity, 5*second, handler))
	})
	simulate(t, "the database is throttled", profile{capacity: 5000, latency: 2 * ms}, func(s *service) {
		s.offer(3*capacity, 2*second, handler)
		s.become(small)
		s.offer(3*capacity, 6*second, handler)
		s.expect(5*capacity*7/10, s.offer(3*capacity, 5*second, handler))
	})
	simulate(t, "full batches limit a distant database to 3,600 locks per second", profile{latency: 250 * ms, jitter: 40 * ms}, func(s *service) {
		s.offer(2000, second, handler)
		s.expect(3*3200, s.offer(5000, 3*second, handler))
	})
}

// Each client sees the queue that the others cause. If they took it for the network, they would make it longer with each
// measurement of the baseline, until every response came too late.
func TestClientsThatShareAnOverloadedDatabaseKeepItBusy(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for clients, p := range map[int]profile{4: smallUnbatched, 20: small} {
		simulate(t, fmt.Sprint(clients, " clients"), p, func(s *service) {
			for range clients - 1 {
				s.connect()
			}
			s.offer(20, 5*second, handler)
			for range 4 {
				s.expect(20*capacity*65/100, s.offer(2*capacity, 20*second, handler))
			}
		})
	}
}

func TestBurstsAfterAnOverloadAreServed(t *testing.T) {
	simulate(t, "each takes half of its callers' time", smallUnbatched, func(s *service) {
		c := caller{deadline: 2 * second}
		s.offer(3*capacity, 3*second, c)
		for range 3 {
			s.offer(1, 3*second, c)
			s.expectPercent(100, s.burst(capacity, c))
		}
	})
}

// A distant database gets a flood of requests before any response can warn the client. Their cleanups keep it busy for
// many seconds more, and further requests would only be granted too late again.
func TestFloodedDatabaseRecovers(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for _, before := range []int{0, 10} {
		simulate(t, fmt.Sprint("after ", before, " callers per second"), profile{capacity: capacity, latency: 200 * ms, unbatched: true}, func(s *service) {
			s.flooded = true
			s.offer(before, 3*second, handler)
			s.burst(10*capacity, handler)
			s.offer(4*capacity, 20*second, handler)
			s.expect(10*capacity/2, s.offer(4*capacity, 10*second, handler))
		})
	}
}
