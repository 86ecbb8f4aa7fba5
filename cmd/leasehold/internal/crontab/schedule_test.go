package crontab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNextWhenTheClocksChange(t *testing.T) {
	const spring = "2027-03-28T01:10:00+01:00" // 02:00 becomes 03:00
	const autumn = "2027-10-31T01:50:00+02:00" // 03:00 becomes 02:00
	for _, test := range []struct {
		text, after string
		want        []string
	}{
		{"30 2 * * *", spring, []string{"28 03:00 CEST", "29 02:30 CEST"}},
		{"0,30 2,3 * * *", spring, []string{"28 03:00 CEST", "28 03:30 CEST"}},
		{"30 * * * *", spring, []string{"28 01:30 CET", "28 03:30 CEST"}},
		{"*/30 2 * * *", spring, []string{"29 02:00 CEST"}},
		{"30 2 * * *", autumn, []string{"31 02:30 CEST", "01 02:30 CET"}},
		{"30 * * * *", autumn, []string{"31 02:30 CEST", "31 02:30 CET"}},
		{"@hourly", autumn, []string{"31 02:00 CEST", "31 02:00 CET", "31 03:00 CET"}},
		{"*/30 2 * * *", autumn, []string{"31 02:00 CEST", "31 02:30 CEST", "31 02:00 CET", "31 02:30 CET"}},
		{"0 12 * * *", "2040-12-30T13:00:00+01:00", []string{"31 12:00 CET", "01 12:00 CET"}}, // a leap year ends
	} {
		s, err := Parse("CRON_TZ=Europe/Berlin " + test.text)
		require.NoError(t, err)
		tick, err := time.Parse(time.RFC3339, test.after)
		require.NoError(t, err)

		var got []string
		for range test.want {
			tick = s.Next(tick)
			got = append(got, tick.Format("02 15:04 MST"))
		}
		assert.Equal(t, test.want, got, "%q after %s", test.text, test.after)
	}
}

// startsOfCron imitates the daemon, which wakes once a minute, and remembers the latest time for which it has started jobs.
func startsOfCron(s *Schedule, from, until time.Time) (starts []time.Time) {
	handled := reading(from)
	for now := from.Add(time.Minute); now.Before(until); now = now.Add(time.Minute) {
		clock := reading(now)
		if !s.fixed {
			handled = clock.Add(-time.Minute)
		}
		if !s.readings.Next(handled).After(clock) {
			starts = append(starts, now)
		}
		if clock.After(handled) {
			handled = clock
		}
	}
	return starts
}

// Instances start at any moment, and must all find the same ticks. The zones change by an hour, by half an hour, and at
// midnight.
func TestNextAgreesWithCronFromEveryMoment(t *testing.T) {
	for _, name := range []string{"America/New_York", "Australia/Lord_Howe", "America/Santiago"} {
		change := time.Date(2027, time.January, 15, 0, 0, 0, 0, loadZone(t, name))
		for range 2 {
			_, change = change.ZoneBounds()
			for _, text := range []string{"@daily", "15,45 0-2,23 * * *", "*/20 0-2,23 * * *", "10 * * * *"} {
				s, err := Parse("CRON_TZ=" + name + " " + text)
				require.NoError(t, err)

				moment := change.Add(-3 * time.Hour)
				starts := startsOfCron(s, moment, change.Add(26*time.Hour))
				require.NotEmpty(t, starts)
				for _, start := range starts {
					for ; moment.Before(start); moment = moment.Add(5 * time.Minute) {
						require.Equal(t, start.UTC(), s.Next(moment).UTC(), "%q after %v", text, moment)
					}
					require.Equal(t, start.UTC(), s.Next(start.Add(-time.Nanosecond)).UTC(), "%q", text)
				}
			}
		}
	}
}
