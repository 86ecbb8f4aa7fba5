package jobs

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var noon = time.Date(2027, time.March, 1, 12, 0, 0, 0, time.UTC)

// listedTimes returns the Next method of a schedule that is due at the given sorted times.
func listedTimes(times ...time.Time) func(time.Time) time.Time {
	return func(t time.Time) time.Time {
		if i := slices.IndexFunc(times, t.Before); i >= 0 {
			return times[i]
		}
		return time.Time{}
	}
}

func TestTickAtAgreesWithALinearSearch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	gaps := []time.Duration{time.Nanosecond, time.Millisecond, time.Second, time.Minute, 25 * time.Hour, 8 * 366 * 24 * time.Hour}
	for range 2000 {
		times := []time.Time{noon}
		for range 8 {
			times = append(times, times[len(times)-1].Add(gaps[random.IntN(len(gaps))]))
		}

		i := random.IntN(len(times) - 2)
		gap := times[i+1].Sub(times[i])
		early := min(time.Minute, gap/4)
		offsets := []time.Duration{0, random.N(gap), gap - early - 1, gap - max(early, 1)}
		offset := offsets[random.IntN(len(offsets))]
		now := times[i].Add(offset)
		if gap-offset <= early {
			i++
		}

		tick, err := TickAt(listedTimes(times...), now)
		require.NoError(t, err)
		require.Equal(t, Tick{At: times[i], Next: times[i+1]}, tick, "at %v", now)
	}
}

func TestTickAtRejectsASchedule(t *testing.T) {
	hour := func(n int) time.Time { return noon.Add(time.Duration(n) * time.Hour) }
	forwardOnly := func(t time.Time) time.Time {
		if t.Before(noon) {
			return time.Time{}
		}
		return hour(1)
	}

	for why, next := range map[string]func(time.Time) time.Time{
		"never due again":          listedTimes(hour(-1)),
		"after its next tick":      listedTimes(hour(-1), noon.Add(time.Second)),
		"never been due":           listedTimes(hour(1), hour(2)),
		"interval":                 func(t time.Time) time.Time { return t.Add(time.Hour) },
		"the first scheduled time": forwardOnly,
	} {
		_, err := TickAt(next, noon)
		assert.ErrorContains(t, err, why)
	}
}

// A start must not be able to begin a tick after the row of another run has expired, even if its clock is behind.
func TestRowOutlastsEveryStartOfItsTick(t *testing.T) {
	const day = 24 * time.Hour
	const skew = 5 * time.Minute
	for _, interval := range []time.Duration{time.Second, time.Minute, 10 * time.Minute, time.Hour, day, 31 * day, 366 * day} {
		tick := Tick{At: noon, Next: noon.Add(interval)}
		lastStart := noon.Add(min(interval, 34*day))
		assert.False(t, tick.Over(lastStart), "%v", interval)

		for _, began := range []time.Time{noon, lastStart} {
			hold := tick.Hold(began)
			require.NoError(t, store.ValidateHold(hold))
			assert.True(t, tick.Over(began.Add(hold-skew+1)), "%v", interval)
			assert.LessOrEqual(t, began.Add(hold).Sub(tick.Next), day)
		}
		assert.NoError(t, store.ValidateHold(tick.Hold(noon.Add(-time.Hour))), "the clock was set back")
	}
}

func TestHistoryLastsUntilAfterTheNextTick(t *testing.T) {
	const day = 24 * time.Hour
	for untilNext, want := range map[time.Duration]time.Duration{
		-time.Minute:  35 * day,
		91 * day:      126 * day,
		366 * day:     400 * day,
		math.MaxInt64: 400 * day,
	} {
		keep := Tick{Next: noon.Add(untilNext)}.Keep(noon)
		assert.Equal(t, want, keep)
		assert.True(t, CanKeep(keep))
	}
	assert.False(t, CanKeep(maxKeep+time.Millisecond))
}

func TestTickRowFitsAndNamesItsJob(t *testing.T) {
	at := noon.Add(time.Nanosecond)
	for _, job := range []string{"a @ b", strings.Repeat("n", tickRoom), strings.Repeat("n", 200), strings.Repeat("😀", 100)} {
		row := TickRow(job, at)
		require.NoError(t, store.ValidateName(row))
		assert.Equal(t, row, TickRow(job, at.In(time.FixedZone("", 3600))))
		assert.Equal(t, job, LockName(job))
		assert.Equal(t, len(job) <= tickRoom, LockName(row) == job)
	}
}

func TestLastTick(t *testing.T) {
	st := memory.New()
	take := func(job string, at time.Time) TakenTick {
		taken := TakenTick{At: at, Run: store.NewOwner("web1")}
		row := store.Claim{Name: TickRow(job, at), Owner: "web1/row", TTL: time.Hour, Metadata: taken.Metadata(), Record: true}
		_, err := st.Acquire(t.Context(), row)
		require.NoError(t, err)
		return taken
	}

	take("report @ night", noon.Add(time.Hour))
	_, found, err := LastTick(t.Context(), st, "report")
	require.NoError(t, err)
	assert.False(t, found)

	take("report", noon)
	want := take("report", noon.Add(time.Millisecond)) // its name sorts first
	last, found, err := LastTick(t.Context(), st, "report")
	require.NoError(t, err)
	assert.True(t, found)
	assert.Equal(t, want, last)
}

func TestStartWaitsForTheStoreLessThanItsHold(t *testing.T) {
	tick := Tick{At: noon, Next: noon.Add(4 * time.Minute)}
	assert.Equal(t, 2*time.Minute, tick.StoreWait(0))
	assert.Equal(t, 2*time.Minute, tick.StoreWait(time.Hour))
	assert.Equal(t, 30*time.Second, tick.StoreWait(time.Minute))
}
