package humanize

import (
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

var units = []struct {
	size time.Duration
	name string
}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}

// Span formats a duration with at most two units, such as "250ms", "1.3s", "42s", "3m12s" or "5d4h".
func Span(d time.Duration) string {
	switch {
	case d <= 0:
		return "0s"
	case d < time.Second:
		return max(d.Round(time.Millisecond), time.Millisecond).String()
	case d < 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	}

	for i, unit := range units[:3] {
		if d < unit.size {
			continue
		}
		text := fmt.Sprint(int(d/unit.size), unit.name)
		finer := units[i+1]
		if rest := int(d % unit.size / finer.size); rest > 0 {
			text += fmt.Sprint(rest, finer.name)
		}
		return text
	}
	return d.Truncate(time.Second).String()
}

// Exact formats a duration without rounding, such as "500µs", "25h0m0s", "36d" or "35d1s". Error messages use it,
// because a rounded value could look as if it were within the limit.
func Exact(d time.Duration) string {
	const day = 24 * time.Hour
	if d < 2*day {
		return d.String()
	}
	if d%day == 0 {
		return Span(d)
	}
	return Span(d.Truncate(day)) + (d % day).String()
}

// Ago formats the time since an event, such as "3m12s ago".
func Ago(d time.Duration) string { return Span(d.Truncate(time.Second)) + " ago" }

// Remaining returns the fraction of a lease that is left, from 1 at its renewal to 0 at its expiry. A healthy holder
// renews its lease when about two thirds are left.
func Remaining(l store.Lease) float64 {
	if whole := l.Expires.Sub(l.Renewed); whole > 0 {
		return min(float64(l.Left)/float64(whole), 1)
	}
	return 0
}

// Left formats the time until a lease expires, rounded up to seconds.
func Left(l store.Lease) string { return Span((l.Left + time.Second - 1).Truncate(time.Second)) }

// Age formats how long ago t was at the moment when the store read the lease.
func Age(l store.Lease, t time.Time) string { return Span(clock.Since(l, t).Truncate(time.Second)) }
