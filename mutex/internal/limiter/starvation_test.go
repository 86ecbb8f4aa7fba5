package limiter_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
)

// besideAJob starts a job that keeps the database busy for six seconds, while handlers need a tenth of its capacity.
func besideAJob(capacity int, job, handlers caller, percent int) func(*service) {
	return func(s *service) {
		s.offer(capacity/10, 2*second, handlers)
		s.expectWithin(15*second, s.burst(6*capacity, job))
		s.expectPercent(percent, s.offer(capacity/10, 6*second, handlers))
	}
}

func TestJobDoesNotStarveHandlers(t *testing.T) {
	simulate(t, "a job without a deadline", small, besideAJob(capacity, patient, handler, 95))
	simulate(t, "a job with a minute", small, besideAJob(capacity, caller{deadline: time.Minute}, handler, 95))
	simulate(t, "handlers with 300 ms", small, besideAJob(capacity, patient, caller{deadline: 300 * ms}, 90))
	simulate(t, "handlers with 150 ms", small, besideAJob(capacity, patient, caller{deadline: 150 * ms}, 80))
	simulate(t, "slow grants", profile{latency: 2 * ms, perGrant: 2 * second / capacity}, besideAJob(capacity, patient, handler, 90))
	simulate(t, "no batches", smallUnbatched, besideAJob(capacity, patient, handler, 95))
	simulate(t, "a distant database", profile{capacity: 500, latency: 200 * ms}, besideAJob(500, patient, handler, 80))
}

func TestHandlersDoNotStarveAJob(t *testing.T) {
	simulate(t, "they overload the database", small, func(s *service) {
		s.meanwhile(2*capacity, 8*second, caller{deadline: 300 * ms})
		time.Sleep(2 * second)
		s.expectWithin(5*second, s.burst(capacity, patient))
	})
	for _, deadline := range []time.Duration{100 * ms, 500 * ms, second} {
		simulate(t, fmt.Sprint("they have ", deadline, " for a fast, distant database"), profile{capacity: 20_000, latency: 200 * ms}, func(s *service) {
			pace.SkipUnlessExhaustive(s.T)
			s.offer(10, second, patient)
			s.meanwhile(20, 30*second, caller{deadline: deadline})
			time.Sleep(2 * second)
			s.expectWithin(8*second, s.burst(5000, patient))
		})
	}
}

func TestHandlerDoesNotWaitBehindAPatientCallerOfItsName(t *testing.T) {
	for name, slots := range map[string]int{"a name": 0, "a set": 3} {
		simulate(t, name, small, func(s *service) {
			s.offer(10, second, handler)
			s.burst(3*capacity, patient)
			for _, deadline := range []time.Duration{0, second, 0} {
				s.expectPercent(100, s.burst(1, caller{deadline: deadline, slots: slots}.of("report")))
			}
		})
	}
}

func TestRequestThatHasWaitedInTheLimiterIsNoPoll(t *testing.T) {
	simulate(t, "it claims no waiting time", small, func(s *service) {
		s.offer(10, second, handler)
		s.burst(capacity, patient)
		s.running.Wait()
		assert.Zero(s, s.polls.Load())
	})
}

func TestOverloadStarvesNobody(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for name, test := range map[string]func(*service){
		"callers without a deadline": func(s *service) {
			s.expectWithin(2*second, s.burst(5, patient.of("report")))
		},
		"the process keeps its next-waiter row": func(s *service) {
			other, err := mutex.New(s.rows, mutex.Config{})
			require.NoError(s, err)
			defer other.Close(s.Context())
			g, err := other.Lock(s.Context(), "report/0")
			require.NoError(s, err)
			s.expectWithin(4*second, s.burst(1, patient.of("report/")))
			time.Sleep(500 * ms)
			s.burst(2*capacity, patient)
			time.Sleep(2 * second)
			require.NoError(s, g.Unlock())
			_, err = other.TryLock(s.Context(), "report/0")
			require.ErrorIs(s, err, mutex.ErrHeld)
		},
		"callers with a tenth of a second delay nobody else": func(s *service) {
			c := caller{deadline: 5 * second}
			s.meanwhile(50, 2*second, caller{deadline: 100 * ms}.of("report"))
			s.expectWithin(second, s.offer(2, second, c.of("report")))
			s.expectWithin(second, s.offer(2, second, c))
		},
		"callers with too little time do not block those with just enough": func(s *service) {
			s.meanwhile(50, 2*second, caller{deadline: 150 * ms})
			s.expectPercent(100, s.offer(5, 2*second, caller{deadline: 390 * ms}))
		},
	} {
		simulate(t, name, smallUnbatched, func(s *service) {
			s.meanwhile(3*capacity, 7*second, handler)
			time.Sleep(2 * second)
			test(s)
		})
	}
}

func TestLockedRowsDoNotStarveOtherNames(t *testing.T) {
	p := profile{capacity: 20_000, latency: 60 * ms, rowLock: 3 * second}
	simulate(t, "requests wait for them", p, func(s *service) {
		s.offer(20, second, handler)
		s.burst(200, caller{prefix: "locked/"})
		s.expectPercent(95, s.offer(100, 2*second, handler))
	})
	simulate(t, "the releases of late grants wait for them", p, func(s *service) {
		s.offer(20, second, handler)
		s.burst(200, caller{prefix: "locked/", deadline: second})
		time.Sleep(3 * second)
		s.expectPercent(95, s.offer(200, 4*second, handler))
	})
}
