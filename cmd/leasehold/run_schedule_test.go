package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/crontab"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
)

const dailyInBerlin = "CRON_TZ=Europe/Berlin 0 3 * * *"

// tickToRepeat returns the tick that --repeat chooses at 01:00 UTC on January 5, 2027, in the schedule's zone.
func tickToRepeat(t *testing.T, schedule, text string) (tick string, err error) {
	parsed, err := crontab.Parse(schedule)
	require.NoError(t, err)

	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(time.Date(2027, time.January, 5, 1, 0, 0, 0, time.UTC)))
		o := runOptions{Schedule: parsed}
		err = o.prepareRepeat([]string{text})
		tick = jobs.TickTime(o.Repeat.In(parsed.Next(time.Now()).Location()))
	})
	return tick, err
}

func TestRepeatReadsEverySpellingOfAnInstant(t *testing.T) {
	spellings := []string{
		display.Stamp(time.Date(2026, time.November, 17, 2, 0, 0, 0, time.UTC)),
		"2026-11-17 03:00:00 +0100 CET",
		"2026-11-17 03:00:00 +0100 CET m=+0.000012345",
		"2026-11-17 02:00:00 +0000 UTC",
		"2026-11-16 23:00:00 -0300 -03",
		"2026-11-17 07:45:00 +0545 +0545",
		"2026-11-17 12:00:00 +1000 ChST",
		"2026-11-16 21:00:00 -05",
		"20261117T020000Z",
		"Tue 2026-11-17 02:00:00 UTC",
		"Tue, 17 Nov 2026 02:00:00 GMT",
		"Tue, 17 Nov 2026 03:00:00 +0100",
		"Tue Nov 17 02:00:00 UTC 2026",
		" \t2026-11-17  3:00 +01:00\r\n",
	}
	for _, separator := range []string{"T", "t", " "} {
		for _, seconds := range []string{"", ":00", ":00.000", ":00,000000000"} {
			for _, space := range []string{"", " "} {
				for _, offset := range []string{"+01:00", "+0100", "+01"} {
					spellings = append(spellings, "2026-11-17"+separator+"03:00"+seconds+space+offset)
				}
				for _, offset := range []string{"Z", "z", "UTC", "utc", "GMT"} {
					spellings = append(spellings, "2026-11-17"+separator+"02:00"+seconds+space+offset)
				}
			}
		}
	}

	for _, text := range spellings {
		tick, err := tickToRepeat(t, dailyInBerlin, text)
		assert.NoError(t, err, text)
		assert.Equal(t, "2026-11-17T03:00:00+01:00", tick, text)
	}
}

func TestRepeatTakesTheOnlyTickOfADate(t *testing.T) {
	for _, c := range []struct{ schedule, want string }{
		{dailyInBerlin, "2027-01-04T03:00:00+01:00"},
		{"CRON_TZ=UTC 0 1 * * *", "2027-01-05T01:00:00Z"}, // This tick is due just now.
		{"CRON_TZ=Europe/Berlin 0 3 * * 1", "2026-11-16T03:00:00+01:00"},
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-03-29T03:00:00+02:00"},   // The clocks skip that time.
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-10-25T02:30:00+02:00"},   // The clocks repeat that time.
		{"CRON_TZ=America/Santiago 0 0 * * *", "2026-09-06T01:00:00-03:00"}, // This day has no midnight.
		{"CRON_TZ=America/Santiago 30 23 * * *", "2026-09-06T23:30:00-03:00"},
		{"CRON_TZ=America/Havana 0 0 * * *", "2026-11-01T00:00:00-04:00"}, // This day has two midnights.
		{"CRON_TZ=Pacific/Kiritimati 0 0 * * *", "2026-11-17T00:00:00+14:00"},
		{"CRON_TZ=Etc/GMT+12 59 23 * * *", "2026-11-17T23:59:00-12:00"},
	} {
		tick, err := tickToRepeat(t, c.schedule, " "+c.want[:len(time.DateOnly)]+"\n")
		assert.NoError(t, err, c.schedule)
		assert.Equal(t, c.want, tick, c.schedule)
	}
}

func TestRepeatGuessesNothing(t *testing.T) {
	const (
		hourly     = "CRON_TZ=Europe/Berlin 0 * * * *"
		spelledOut = "has no offset; if you mean the schedule's zone, write 2026-11-17T03:00:00+01:00"
		unreadable = "cannot be read; write a date"
	)
	for _, c := range []struct{ schedule, text, want string }{
		{
			"CRON_TZ=Europe/Berlin 0 0 * * 1", "2026-11-15",
			"2026-11-15 has no tick in the schedule's zone; the nearest ticks are 2026-11-09T00:00:00+01:00 and 2026-11-16T00:00:00+01:00",
		},
		{
			"CRON_TZ=Europe/Berlin 0 3,15 * * *", "2026-11-17",
			"has 2 ticks, so write the one that you mean; the first is 2026-11-17T03:00:00+01:00, and the last is 2026-11-17T15:00:00+01:00",
		},
		{hourly, "2026-10-25", "has 25 ticks"},
		{"CRON_TZ=Europe/Berlin 0 1,15 * * *", "2027-01-05", "has 2 ticks"}, // Only one of them is in the past.
		{dailyInBerlin, "2027-01-05", "2027-01-05T03:00:00+01:00 is in the future; the latest tick is 2027-01-04T03:00:00+01:00"},

		{dailyInBerlin, "2026-11-17 03:00", spelledOut},
		{dailyInBerlin, "2026-11-17T03:00:00.000", spelledOut},
		{dailyInBerlin, "2026-11-17 03:00:00 CET", spelledOut},
		{dailyInBerlin, "2026-11-17 03:00 CST", spelledOut},
		{hourly, "2026-10-25 02:00", "write 2026-10-25T02:00:00+02:00 or 2026-10-25T02:00:00+01:00"},
		{"CRON_TZ=America/Chicago 30 2 * * *", "2026-03-08 02:30", "2026-03-08T03:00:00-05:00"},
		{
			dailyInBerlin, "2026-11-17 02:30",
			"is not a tick in the schedule's zone; the nearest ticks are 2026-11-16T03:00:00+01:00 and 2026-11-17T03:00:00+01:00",
		},

		{dailyInBerlin, "2026-11-17T03:00:00.5+01:00", "is not a tick of the schedule"},
		{dailyInBerlin, "2026-11-17 02:00 UTC+1", unreadable}, // POSIX reads that sign the other way round.
		{dailyInBerlin, "2026-11-17 02:00 GMT +01", unreadable},
		{dailyInBerlin, "Mon 2026-11-17 02:00:00 UTC", unreadable}, // That date is a Tuesday.
		{dailyInBerlin, "2026-11-17 03:00 +0100 PM", unreadable},
		{dailyInBerlin, "2026-11-17 +01", unreadable},
		{dailyInBerlin, "2026-02-30", unreadable},
		{dailyInBerlin, "05/01/2026", unreadable},
		{dailyInBerlin, "", unreadable},
		{dailyInBerlin, "0001-01-01", "is too long ago"},
	} {
		_, err := tickToRepeat(t, c.schedule, c.text)
		assert.ErrorContains(t, err, c.want, c.text)
	}

	_, err := tickToRepeat(t, dailyInBerlin, "0000-01-01")
	assert.ErrorContains(t, err, "has no tick")
	assert.NotContains(t, err.Error(), "nearest", "the schedule finds no tick that long ago")
}
