package crontab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func loadZone(t testing.TB, name string) *time.Location {
	zone, err := time.LoadLocation(name)
	require.NoError(t, err)
	return zone
}

func TestParseAcceptsWhatPeopleWriteInACrontab(t *testing.T) {
	tuesday := time.Date(2027, time.January, 5, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"0 3 * * *":                        "2027-01-06T03:00:00Z",
		" 00\t03  * * * \r\n":              "2027-01-06T03:00:00Z",
		"0 3 * * 7":                        "2027-01-10T03:00:00Z",
		"0 3 * * 5-7":                      "2027-01-08T03:00:00Z",
		"0 3 * * thu-FRI":                  "2027-01-07T03:00:00Z",
		"0 3 15 * 5":                       "2027-01-08T03:00:00Z", // either day
		"0 3 6 * 5":                        "2027-01-06T03:00:00Z",
		"0 3 1-31/2 * 1":                   "2027-01-07T03:00:00Z",
		"0 3 */2 * *":                      "2027-01-07T03:00:00Z",
		"0 3 */2 * ?":                      "2027-01-07T03:00:00Z",
		"0 3 * * */2":                      "2027-01-07T03:00:00Z",
		"0 3 */1 * 1":                      "2027-01-11T03:00:00Z",
		"0 3 30 2 1":                       "2027-02-01T03:00:00Z",
		"0 3 29 2 *":                       "2028-02-29T03:00:00Z",
		"*/60 */24 * * *":                  "2027-01-06T00:00:00Z",
		"5-55/10 * * * *":                  "2027-01-05T12:05:00Z",
		"@weekly":                          "2027-01-10T00:00:00Z",
		"TZ=UTC 0 3 * * *":                 "2027-01-06T03:00:00Z",
		"CRON_TZ=Europe/Berlin\t0 3 * * *": "2027-01-06T03:00:00+01:00",
		`CRON_TZ="Asia/Kolkata" @daily`:    "2027-01-06T00:00:00+05:30",
	} {
		s, err := Parse(text, time.UTC)
		require.NoError(t, err, "%q", text)
		assert.Equal(t, want, s.Next(tuesday).Format(time.RFC3339), "%q", text)
	}
}

func TestParseRejectsWhatCannotWork(t *testing.T) {
	for text, want := range map[string]string{
		"":                            "five time fields",
		"0 3 * *":                     "five time fields",
		"0 0 3 * * *":                 "five time fields",
		"0 3 * * * /usr/bin/report":   "five time fields",
		"61 3 * * *":                  "61",
		"0 3 30 2 *":                  "day",
		"*/0 * * * *":                 "step",
		"0 3 */2 * 1":                 "two day fields",
		"CRON_TZ=UTC 0 3 1-7 * */7":   "two day fields",
		"@reboot":                     "@reboot",
		"03:00":                       "five time fields",
		"CRON_TZ=UTC":                 "five time fields",
		"CRON_TZ=Mars/Base 0 3 * * *": "unknown time zone",
		"@every 10m":                  "--min-hold",
	} {
		_, err := Parse(text, time.UTC)
		assert.ErrorContains(t, err, want, "%q", text)
	}
}

func TestParseNeedsAZoneWhereItMatters(t *testing.T) {
	for _, test := range []struct {
		machine, text string
		want          error
	}{
		{"UTC", "0 3 * * *", nil},
		{"Atlantic/Reykjavik", "0 3 * * *", nil},
		{"Europe/London", "0 3 * * *", errNoZone}, // even in winter
		{"Europe/London", "CRON_TZ=Local 0 3 * * *", errNoZone},
		{"Europe/London", "CRON_TZ=UTC 0 3 * * *", nil},
		{"Europe/Berlin", "*/10 * * * *", nil},
		{"Europe/Berlin", "@hourly", nil},
		{"Europe/Berlin", "0 1-23 * * *", errNoZone},
		{"Europe/Berlin", "0 0-22 * * *", errNoZone},
		{"Europe/Berlin", "0 * 1-30 * *", errNoZone},
		{"Europe/Berlin", "0 * * 2-12 *", errNoZone},
		{"Europe/Berlin", "0 * * * 1-6", errNoZone},
		{"Asia/Kolkata", "*/10 * * * *", nil},
		{"Asia/Kolkata", "0,10 * * * *", errNoZone},
		{"America/St_Johns", "*/15 * * * *", nil},
		{"America/St_Johns", "@hourly", errNoZone},
	} {
		_, err := Parse(test.text, loadZone(t, test.machine))
		assert.Equal(t, test.want, err, "%q in %s", test.text, test.machine)
	}
}
