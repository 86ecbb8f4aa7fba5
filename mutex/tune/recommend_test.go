package tune_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/tune"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func ExampleRecommend() {
	measured := tune.Measured{Answer: 40 * time.Millisecond, Timer: 5 * time.Millisecond}
	advice, err := tune.Recommend(measured, tune.Goals{Outage: 15 * time.Second})
	if err != nil {
		fmt.Println(err)
		return
	}
	locks, err := mutex.New(memory.New(), advice.Config)
	fmt.Println(locks != nil, err)
	for _, r := range advice.Reasons {
		fmt.Println(r.Setting, r.Value)
	}
	// Output:
	// true <nil>
	// TTL 43s
	// Renew 14s
	// Margin 4.3s
	// connections 48
}

func TestReasonHasTheTimeoutOfARenewal(t *testing.T) {
	for outage, attempts := range map[time.Duration]string{
		10 * time.Second: "three attempts of 5.2s",
		30 * time.Second: "three attempts of 10s",
	} {
		advice, err := tune.Recommend(tune.Measured{Answer: time.Millisecond}, tune.Goals{Outage: outage})
		require.NoError(t, err)
		require.Contains(t, advice.Reasons[1].Why, attempts)
	}
}

// TestEveryAdviceCanBeUsed tries thousands of stores and goals. If the goals contradict each other, those that the
// error suggests must work.
func TestEveryAdviceCanBeUsed(t *testing.T) {
	offer := regexp.MustCompile(`block the others for (\S+) after a crash[^;]*(?:; allow that, or ask for an outage of at most (\S+))?$`)
	rng := rand.New(rand.NewPCG(3, 4))
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Float64() * rng.Float64() * float64(d)) }
	offers := 0
	for range 5000 {
		m := tune.Measured{Answer: upTo(5 * time.Second), Timer: upTo(time.Second)}
		g := tune.Goals{Outage: upTo(2*time.Minute) + 1, Takeover: upTo(5 * time.Minute), Stop: upTo(time.Minute), Skew: upTo(time.Second), Rate: rng.IntN(1000)}
		if rng.IntN(2) == 0 {
			m.Lag, g.Takeover = upTo(5*time.Second), 0
		}
		advice, err := tune.Recommend(m, g)
		if err != nil {
			require.ErrorIs(t, err, store.ErrInvalid)
			found := offer.FindStringSubmatch(err.Error())
			require.NotNil(t, found, err)
			offers++
			longer, shorter := g, g
			if longer.Takeover, err = time.ParseDuration(found[1]); err == nil {
				_, err = tune.Recommend(m, longer)
			}
			require.NoError(t, err, "%+v %+v", m, g)
			if found[2] != "" {
				if shorter.Outage, err = time.ParseDuration(found[2]); err == nil {
					_, err = tune.Recommend(m, shorter)
				}
				require.NoError(t, err, "%+v %+v", m, g)
			}
			continue
		}
		_, err = mutex.New(memory.New(), advice.Config)
		require.NoError(t, err, "%+v %+v", m, g)
		if g.Takeover > 0 {
			require.LessOrEqual(t, advice.Takeover, g.Takeover)
		}
	}
	require.Greater(t, offers, 100)
}

func TestImpossibleGoals(t *testing.T) {
	for _, g := range []tune.Goals{
		{Outage: -1},
		{Outage: 14 * time.Hour},
		{Outage: 14 * time.Hour, Takeover: time.Second},
		{Stop: 24 * time.Hour},
		{Outage: math.MaxInt64},
		{Takeover: math.MaxInt64},
		{Held: math.MaxInt},
		{Rate: math.MaxInt},
	} {
		_, err := tune.Recommend(tune.Measured{}, g)
		require.ErrorIs(t, err, store.ErrInvalid, "%+v", g)
	}
}

func TestConnectionsStopGrowingWithTheRate(t *testing.T) {
	for rate, want := range map[int]int{10: 61, 100: 68, 1000: 72, 100_000: 72} {
		advice, err := tune.Recommend(tune.Measured{Answer: 40 * time.Millisecond}, tune.Goals{Rate: rate, Held: 10_000})
		require.NoError(t, err)
		require.Equal(t, want, advice.Connections, "%d locks a second", rate)
	}
}
