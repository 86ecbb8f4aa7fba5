package jobs

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// minutesWhere returns the Next method of a schedule without a zone, which is due in the minutes that match.
func minutesWhere(matches func(time.Time) bool) func(time.Time) time.Time {
	return func(t time.Time) time.Time {
		for {
			t = t.Truncate(time.Minute).Add(time.Minute)
			if matches(t) {
				return t
			}
		}
	}
}

func atThree(t time.Time) bool { return t.Hour() == 3 && t.Minute() == 0 }

// since2027 returns a calendar that panics for earlier years.
func since2027(next func(time.Time) time.Time) func(time.Time) time.Time {
	return func(t time.Time) time.Time {
		if t.Year() < 2027 {
			panic("unknown year")
		}
		return next(t)
	}
}

func TestScheduleWithoutAZoneIsRejectedOnEveryDay(t *testing.T) {
	for name, next := range map[string]func(time.Time) time.Time{
		"daily":    minutesWhere(atThree),
		"hourly":   minutesWhere(func(t time.Time) bool { return t.Minute() == 0 }),
		"weekdays": minutesWhere(func(t time.Time) bool { return t.Weekday()%6 != 0 }),
		"uneven":   minutesWhere(func(t time.Time) bool { return t.Minute()%30 == 0 || t.Minute()%30 == 5 }),
		"yearly":   func(t time.Time) time.Time { return time.Date(t.Year()+1, 1, 1, 0, 0, 0, 0, t.Location()) },
		"monthly":  func(t time.Time) time.Time { return time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, time.UTC) },
		"new year": func(t time.Time) time.Time { return time.Date(t.Year()+1, 1, 1, 0, 0, 0, 0, time.UTC) },
		"calendar": since2027(minutesWhere(atThree)),
	} {
		for day := range 7 {
			for _, machine := range []*time.Location{time.UTC, india, nepal} {
				_, err := TickAt(next, noon.AddDate(0, 0, day).In(machine))
				assert.Equal(t, errNoZone, err, "%s on day %d", name, day)
			}
		}
	}
}

func TestScheduleHasTheSameTicksOnEveryMachine(t *testing.T) {
	now := noon.Add(7 * time.Minute)
	hourly := func(t time.Time) time.Time { return t.Truncate(time.Hour).Add(time.Hour) }
	for name, next := range map[string]func(time.Time) time.Time{
		"every 10 minutes": minutesWhere(func(t time.Time) bool { return t.Minute()%10 == 0 }),
		"uneven":           minutesWhere(func(t time.Time) bool { return t.Minute()%15 == 0 || t.Minute()%15 == 10 }),
		"with a zone":      minutesWhere(func(t time.Time) bool { return t.In(india).Format("15:04") == "17:30" }),
		"truncated":        hourly,
		"dates":            listedTimes(noon, noon.Add(time.Hour)),
		"calendar":         since2027(hourly),
	} {
		for _, machine := range []*time.Location{time.UTC, india, nepal} {
			tick, err := TickAt(next, now.In(machine))
			require.NoError(t, err, name)
			assert.Equal(t, noon, tick.At.UTC(), name)
			assert.Equal(t, next(now.In(machine)).Location(), tick.At.Location(), name)
		}
	}
}

func TestZoneCheckAsksOnlyAFewQuestionsAboutThePast(t *testing.T) {
	fakeTimeBegins := time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)
	for limit, next := range map[int]func(time.Time) time.Time{
		4:   listedTimes(noon),
		5:   listedTimes(),
		200: minutesWhere(func(t time.Time) bool { return t.Minute()%30 == 29 }),
	} {
		calls := 0
		_, ok := InAnyZone(func(at time.Time) time.Time {
			calls++
			assert.True(t, at.Before(fakeTimeBegins))
			return next(at)
		})
		assert.True(t, ok)
		assert.LessOrEqual(t, calls, limit)
	}
}

func TestFalseTickIsPassedOver(t *testing.T) {
	const day = 24 * time.Hour
	weekly := listedTimes(noon.Add(-7*day), noon, noon.Add(7*day))
	next := func(t time.Time) time.Time {
		if !t.Before(noon) && t.Before(noon.Add(12*time.Hour)) {
			return noon.Add(day) // as robfig/cron does if the coming midnight is skipped
		}
		return weekly(t)
	}

	for _, late := range []time.Duration{-time.Second, 0, time.Hour, day - time.Second, day, 3 * day} {
		tick, err := TickAt(next, noon.Add(late))
		require.NoError(t, err, "%v", late)
		assert.Equal(t, Tick{At: noon, Next: noon.Add(7 * day)}, tick, "%v", late)
	}
}
