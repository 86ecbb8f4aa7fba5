package crontab

import (
	"strconv"
	"strings"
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
		if !strings.Contains(text, "TZ=") {
			text = "CRON_TZ=UTC " + text
		}
		s, err := Parse(text)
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
		_, err := Parse(text)
		assert.ErrorContains(t, err, want, "%q", text)
	}
}

func TestParseSaysWhatToWriteForAnExtension(t *testing.T) {
	for text, want := range map[string]string{
		"0 3 L * *":        "28-31 for L",
		"0 3 l-2 * *":      "28-31 for L",
		"0 3 15W * *":      "14-16 for 15W",
		"0 3 * * 1#1":      "only the weekday",
		"0 3 * * fri#L":    "only the weekday",
		"0 3 * * 5L":       "only the weekday",
		"H 3 * * *":        "0 for H",
		"0 1,H(2-4) * * *": "0 for H",
		"0 3 * * H":        "0 for H",
		"61 3 * JUL THU":   "61", // names are no extensions
		"61 3 * * WED":     "61",
		"0 0 3 L * *":      "five time fields",
	} {
		for _, zone := range []string{"", "CRON_TZ=UTC "} {
			_, err := Parse(zone + text)
			require.ErrorContains(t, err, want, "%q", text)
			assert.NotContains(t, err.Error(), "option", "%q", text)
		}
	}
}

func TestParseSaysHowToFindTheZone(t *testing.T) {
	for _, zone := range []string{"CRON_TZ=YOUR_ZONE", "TZ=JST-9", "CRON_TZ=", "CRON_TZ=''", "CRON_TZ=$TZ", "TZ=../UTC"} {
		_, err := Parse(zone + " */5 * * * *")
		assert.ErrorContains(t, err, "unknown time zone", zone)
		assert.ErrorContains(t, err, "timedatectl", zone)
	}
}

func TestParseNeedsAZoneWhereItMatters(t *testing.T) {
	for _, text := range []string{
		"0 3 * * *", "@daily", "@yearly", "0 0 29 2 *", "*/5 * * * 1-5", "*/5 * 1-15 * 1-5",
		"@hourly", "0 * * * *", "*/20 * * * *", // In India, these are due at other moments.
		"0,5,30,35 * * * *", // In Nepal, two starts would share a tick.
	} {
		for _, noZone := range []string{"", "CRON_TZ=Local ", "TZ=localtime "} {
			_, err := Parse(noZone + text)
			assert.ErrorContains(t, err, "write 'CRON_TZ=YOUR_ZONE "+text+"'", noZone)
		}
		_, err := Parse("CRON_TZ=Asia/Kathmandu " + text)
		assert.NoError(t, err, text)
	}

	now := time.Date(2027, time.January, 5, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"* * * * *":                 time.Minute,
		"*/10 * * * *":              10 * time.Minute,
		"7,37 * * * *":              7 * time.Minute,
		"*/15 0-23 1-31 1-12 0-6":   15 * time.Minute,
		"*/5 * 1-31 * 1":            5 * time.Minute, // one of the two day fields always matches
		"CRON_TZ=Local */5 * * * *": 5 * time.Minute,
	} {
		s, err := Parse(text)
		require.NoError(t, err, text)
		assert.Equal(t, now.Add(want), s.Next(now.In(loadZone(t, "Asia/Kathmandu"))), text)
	}
}

// The hardest schedules to detect are those that lack only one value of one field.
func TestParseNeedsAZoneForAnyGap(t *testing.T) {
	for field, limits := range [][2]int{{0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 6}} {
		for gap := limits[0]; gap <= limits[1]; gap++ {
			var values []string
			for value := limits[0]; value <= limits[1]; value++ {
				if value != gap {
					values = append(values, strconv.Itoa(value))
				}
			}

			for _, minutes := range []string{"*", "0,30", "29,59"} {
				times := []string{minutes, "*", "*", "*", "*"}
				times[field] = strings.Join(values, ",")
				_, err := Parse(strings.Join(times, " "))
				assert.ErrorContains(t, err, "depend on the time zone", "%v", times)
			}
		}
	}
}
