package limiter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimitFollowsARound(t *testing.T) {
	for name, test := range map[string]struct {
		backlog bool
		rate    float64
		took    time.Duration
		calls   int
	}{
		"a light load lowers nothing":                {false, 100, 10 * ms, 300},
		"a quick store gets more calls":              {false, 5000, 10 * ms, 1500},
		"a new delay is taken for the network":       {false, 500, 500 * ms, 550},
		"so is a delay while the throughput rises":   {true, 2000, 200 * ms, 1000},
		"a delay at the same throughput is a queue":  {true, 1000, 300 * ms, 210},
		"the same throughput without delay is none":  {true, 1100, 12 * ms, 330},
		"one low round at a normal latency is noise": {true, 100, 50 * ms, 240},
		"the target latency has a maximum":           {true, 100, time.Minute, 122},
	} {
		l := limit{rate: 1000, baseline: 10 * ms, aim: 300 * ms, expires: at(1)}
		if test.backlog {
			l.heldBack = at(0)
		}
		l.conclude(at(0), test.rate, test.took)
		require.InDelta(t, test.calls, l.allowed(at(0), time.Hour), 1, name)
	}
}

func TestBaselineIsMeasuredAgain(t *testing.T) {
	for name, test := range map[string]struct {
		previous time.Duration // the latency before the queue was drained; zero: the store is not congested
		after    int           // milliseconds since the baseline expired
		took     time.Duration
		calls    int
		baseline time.Duration
		again    bool // the next request measures too
	}{
		"the store is as near as before":          {0, 100, 90 * ms, 50, 90 * ms, false},
		"it is much nearer, and may be more so":   {0, 100, 50 * ms, 50, 50 * ms, true},
		"it is only a little slower":              {0, 100, 120 * ms, 50, 100 * ms, false},
		"one slow response proves nothing":        {0, 800, 800 * ms, 1, 100 * ms, true},
		"three slow round trips do":               {0, 2400, 800 * ms, 1, 790 * ms, false},
		"many calls may have caused the latency":  {0, 9000, 3000 * ms, 500, plausible, true},
		"draining has not lowered the latency":    {900 * ms, 2400, 800 * ms, 1, 790 * ms, false},
		"draining has lowered it, so it is queue": {1500 * ms, 2400, 250 * ms, 1, 100 * ms, false},
		"draining has lowered it, but not enough": {1500 * ms, 2400, 800 * ms, 1, 100 * ms, true},
	} {
		now := at(test.after)
		l := limit{baseline: 100 * ms, expires: at(0), previous: test.previous}
		if test.previous > 0 {
			l.congested, l.starved = now, now
		}
		l.measure(now, test.took, test.calls)
		require.Equal(t, test.baseline, l.baseline, name)
		require.Equal(t, test.again, !l.expires.After(now), name)
	}
}

func TestLatencyThatStopsFallingDuringADrainBecomesTheBaseline(t *testing.T) {
	l := limit{baseline: ms, expires: at(0), previous: time.Second, congested: at(0), starved: at(0)}
	l.measure(at(1000), 300*ms, 1)
	require.True(t, l.draining(at(1000)))
	l.measure(at(1300), 300*ms, 1)
	require.False(t, l.draining(at(1300)))
	require.Equal(t, 300*ms, l.baseline)
}

func TestClientsMeasureAtTheSameMoment(t *testing.T) {
	for _, n := range []int{-9000, 0, 1, 9000} {
		require.Equal(t, at(20_000), nextMeasurement(at(n)))
	}
}

func TestDeadlineInCenturiesFitsLikeNone(t *testing.T) {
	l := limit{rate: 1000, baseline: ms}
	spare := l.spare(at(0), at(0).AddDate(1000, 0, 0))
	require.Equal(t, l.spare(at(0), time.Time{}), spare)
	require.Greater(t, l.callsIn(spare), maxCalls)
}

func TestRefusalsDoNotHideSlowGrants(t *testing.T) {
	var g Limiter
	slow := g.Send(at(0))
	for n := range 5 {
		g.End(at(n+1), g.Send(at(n)), Refused)
	}
	g.End(at(600), slow, Granted)
	require.Equal(t, 600*ms, g.limit.round.slowest().latency())
}

func TestFastStoreIsNotDrained(t *testing.T) {
	for name, test := range map[string]struct {
		rate    float64
		took    time.Duration
		drained bool
	}{
		"a fast store with the usual queue": {10_000, 120 * ms, false},
		"a fast store that has moved away":  {10_000, 800 * ms, true},
		"a slow store with the usual queue": {200, 120 * ms, true},
	} {
		l := limit{rate: test.rate, baseline: 2 * ms, expires: at(1), heldBack: at(0), starved: at(0)}
		l.conclude(at(0), test.rate, test.took)
		require.Equal(t, test.drained, l.draining(at(2)), name)
	}
}

func TestStoreIsDrainedOnlyIfCallersHaveSuffered(t *testing.T) {
	for waited, drained := range map[int]bool{50: false, 150: true} {
		r := full(t)
		r.wait(0, "job", Need{})
		r.open(waited, 0)
		r.limit.expires = at(200)
		require.Equal(t, drained, r.limit.draining(at(201)), "after a wait of %d ms", waited)
	}
}

func TestGuessEndsWithAnySignOfAQueue(t *testing.T) {
	const now = 60_000
	for name, test := range map[string]struct {
		limit   limit
		silence int // in milliseconds
		guesses bool
	}{
		"a new client":                         {limit{}, 700, true},
		"a new client that has heard nothing":  {limit{}, 900, false},
		"a distant store":                      {limit{baseline: 600 * ms, latest: 750 * ms}, 0, true},
		"a normal latency that is too long":    {limit{baseline: 600 * ms, latest: 850 * ms}, 0, false},
		"a quick response after slow ones":     {limit{baseline: ms, latest: ms, round: round{sums: sums{Granted: {2, time.Second}}}}, 0, false},
		"a quick response after one hung call": {limit{baseline: ms, latest: ms, round: round{sums: sums{Abandoned: {1, time.Second}}}}, 0, true},
		"a store that was congested":           {limit{baseline: ms, congested: at(now - 9000)}, 0, false},
		"a store that was congested long ago":  {limit{baseline: ms, congested: at(now - 11_000)}, 0, true},
	} {
		l := test.limit
		l.heard = at(now - test.silence)
		require.Equal(t, test.guesses, l.guess(at(now), l.spare(at(now), at(now+1000))) > 0, name)
	}
}

func TestGuessDoesNotFloodAStoreThatIsStillOverloaded(t *testing.T) {
	l := limit{rate: 100, baseline: 200 * ms, congested: at(0), starved: at(20_000)}
	for now, guess := range map[int]int{21_000: 50, 31_000: 800} {
		l.heard = at(now)
		require.Equal(t, guess, l.guess(at(now), time.Hour), "at %d ms", now)
	}
}

func TestIdleClientStartsLikeANewOne(t *testing.T) {
	for idle, first := range map[int]bool{29_000: false, 31_000: true} {
		var g Limiter
		g.End(at(1), g.Send(at(0)), Granted)
		require.Equal(t, first, g.Send(at(idle)).first, "after %d ms", idle)
	}
}

func TestIdleClientDoesNotFloodAStoreThatWasCongested(t *testing.T) {
	l := limit{baseline: 20 * ms, congested: at(0), counted: at(0)}
	l.wake(at(60_000))
	require.Equal(t, 80, l.guess(at(60_050), time.Hour))
	require.Equal(t, fullCalls, l.guess(at(60_100), time.Hour), "the store may have moved away")
}

func TestOutageDoesNotLowerTheThroughput(t *testing.T) {
	g := Limiter{limit: limit{rate: 1000, baseline: ms, expires: at(60_000), counted: at(0)}}
	for n := range 30 {
		g.End(at(n*1000+1000), g.Send(at(n*1000)), Abandoned)
	}
	require.True(t, g.limit.round.stalled)
	require.InDelta(t, 1000, g.limit.rate, 0)
}

func TestFloodHalvesTheThroughputOnce(t *testing.T) {
	g := Limiter{limit: limit{rate: 1000, baseline: ms, expires: at(60_000), counted: at(0)}}
	for n := range 10 {
		sent := make([]Call, 200)
		for i := range sent {
			sent[i] = g.Send(at(n * 1000))
		}
		for _, c := range sent {
			g.End(at(n*1000+1000), c, Abandoned)
		}
	}
	require.InDelta(t, 500, g.limit.rate, 0)
}

func TestFirstResponseAfterAnOutageSetsTheBaseline(t *testing.T) {
	l := limit{previous: time.Second, congested: at(0), starved: at(0)}
	l.measure(at(0), 20*ms, 1)
	require.Equal(t, 20*ms, l.baseline)
}

func TestMeasuringTheBaselineKeepsTheThroughputOfTheRound(t *testing.T) {
	l := limit{rate: 100, baseline: plausible, round: round{rate: 2000}}
	l.measure(at(0), 250*ms, 1)
	require.Equal(t, 2000, l.callsIn(time.Second))
}

func TestQuickResponseEndsAnOutageWithoutMeasuringIt(t *testing.T) {
	g := Limiter{limit: limit{rate: 1000, baseline: ms, expires: at(60_000), counted: at(0)}}
	sent := make([]Call, 2*minRound)
	for i := range sent {
		sent[i] = g.Send(at(0))
	}
	g.SendCleanup(at(0))
	for _, c := range sent {
		g.End(at(1000), c, Abandoned)
	}
	g.End(at(3001), g.Send(at(3000)), Granted)
	require.InDelta(t, 1000, g.limit.rate, 0)
}

func TestCallsInFlightHaveAMaximum(t *testing.T) {
	l := limit{rate: 1e6, baseline: 200 * ms, expires: at(1)}
	require.Equal(t, maxCalls, l.allowed(at(0), time.Hour))
}

func TestSlowCallBeyondTheLimitEndsTheGuessUnlessItHasWaitedForALogin(t *testing.T) {
	for _, first := range []bool{false, true} {
		l := limit{rate: 100, baseline: ms, expires: at(60_000), counted: at(0)}
		l.observe(at(500), Call{sent: at(0), load: 100, first: first, request: true}, Granted, 0)
		require.Equal(t, first, l.congested.IsZero())
	}
}

func TestSlowRoundEndsTheGuess(t *testing.T) {
	l := limit{rate: 1000, baseline: ms, expires: at(1), heard: at(0)}
	l.conclude(at(0), 100, 500*ms)
	require.Zero(t, l.guess(at(0), time.Hour))
}

// The first request of a burst is sent alone, but is batched with the rest.
func TestBurstBehindTheFirstRequestDoesNotRaiseTheBaseline(t *testing.T) {
	var g Limiter
	first := g.Send(at(0))
	for range 500 {
		g.Send(at(0))
	}
	g.End(at(3000), first, Granted)
	require.Equal(t, plausible, g.limit.baseline)
}
