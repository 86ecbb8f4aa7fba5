package value

import (
	"regexp"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
)

// Tick truncates a time to the resolution of datetimeoffset(7).
func Tick(t time.Time) time.Time {
	return t.Add(-time.Duration(t.Nanosecond()) % (100 * time.Nanosecond))
}

// RoundDateTime rounds a time to the resolution of datetime, which is 1/300 s.
func RoundDateTime(t time.Time) time.Time {
	second := t.Truncate(time.Second)
	ticks := (t.Sub(second) * 300).Round(time.Second)
	return second.Add(ticks / 300).Round(100 * time.Nanosecond)
}

// iso8601 matches the text of a datetimeoffset whose meaning depends neither on SET LANGUAGE nor on SET DATEFORMAT.
var iso8601 = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,7})?(Z|[+-]\d\d:\d\d)$`)

// parseDateTimeOffset converts a string to a datetimeoffset. SQL Server accepts more formats than the simulator does.
func parseDateTimeOffset(s string) (any, error) {
	if !iso8601.MatchString(s) {
		return nil, sqlerr.Unsupported("the time %q, which is not in ISO 8601 format with an offset", s)
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return nil, sqlerr.BadTime()
	}
	_, offset := t.Zone()
	return t.In(Offset(offset / 60)), nil
}

// Offset returns the location that is this many minutes east of UTC.
func Offset(minutes int) *time.Location {
	if minutes == 0 {
		return time.UTC
	}
	return time.FixedZone("", minutes*60)
}
