package limiter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRoundCountsCallsInProportionToTheirLatency(t *testing.T) {
	for name, test := range map[string]struct {
		other Outcome
		took  time.Duration
		rate  float64
	}{
		"releases that are as slow as grants": {Released, 500 * ms, 200},
		"releases that take half as long":     {Released, 250 * ms, 150},
		"abandoned requests":                  {Abandoned, 400 * ms, 100},
	} {
		r := round{busy: time.Second}
		for range 100 {
			r.add(Granted, 500*ms, 0)
			r.add(test.other, test.took, 0)
		}
		require.InDelta(t, test.rate, r.rate, 1, name)
	}
}

func TestRequestsForLockedRowsDoNotMakeTheStoreLookSlow(t *testing.T) {
	r := round{busy: time.Second}
	for range 90 {
		r.add(Granted, 10*ms, 0)
	}
	r.add(Abandoned, time.Second, 0)
	require.Less(t, r.slowest().count, minRound, "one request is too few for a conclusion")
	for range 9 {
		r.add(Abandoned, time.Second, 0)
	}
	require.Equal(t, 109*ms, r.slowest().latency())
	require.InDelta(t, 90, r.rate, 1)
}

func TestRoundThatBeginsWithQuickReleasesProvesNoHighThroughput(t *testing.T) {
	r := round{busy: ms}
	for range 50 {
		r.add(Released, ms, time.Second)
	}
	require.InDelta(t, 100, r.rate, 1)
	require.Zero(t, r.closes)
}

func TestThroughputCountsWholeStatementsAndNoIdleTime(t *testing.T) {
	var g Limiter
	for burst := range 9 {
		sent := make([]Call, 100)
		for i := range sent {
			sent[i] = g.Send(at(burst * 1000))
		}
		for i, c := range sent {
			g.End(at(burst*1000+200).Add(time.Duration(i)*time.Microsecond), c, Granted)
		}
	}
	require.InDelta(t, 500, g.limit.rate, 10)
}
