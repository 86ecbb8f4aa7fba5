package humanize

import (
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/internal/storeclock"
	"github.com/aaravsoft/leasehold/store"
)

var units = []struct {
	size time.Duration
	name string
}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}

// Span formats a duration for people: "250ms", "1.3s", "42s", "3m12s", "5d4h".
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
		text, finer := fmt.Sprint(int(d/unit.size), unit.name), units[i+1]
		if rest := int(d % unit.size / finer.size); rest > 0 {
			text += fmt.Sprint(rest, finer.name)
		}
		return text
	}
	return d.Truncate(time.Second).String()
}

// Exact formats a duration without rounding, for a message that refuses it: "500µs", "25h0m0s", "36d", "35d1s".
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

// Ago formats the time since an event: "3m12s ago".
func Ago(d time.Duration) string { return Span(d.Truncate(time.Second)) + " ago" }

// Remaining returns the part of a lease that is left: 1 at its renewal, 0 at its expiry. A healthy holder renews it at
// about two thirds.
func Remaining(l store.Lease) float64 {
	if whole := l.Expires.Sub(l.Renewed); whole > 0 {
		return min(float64(l.Left)/float64(whole), 1)
	}
	return 0
}

// Left returns the time until a lease expires, rounded up to seconds.
func Left(l store.Lease) string { return Span((l.Left + time.Second - 1).Truncate(time.Second)) }

// Age returns how long ago t was when the store read the lease.
func Age(l store.Lease, t time.Time) string { return Span(Since(l, t).Truncate(time.Second)) }

// Since is [Age] as a duration. An expired lease does not tell the store's time, so this machine's clock stands in.
func Since(l store.Lease, t time.Time) time.Duration {
	if l.Left <= 0 {
		return time.Since(t)
	}
	return storeclock.Now(l).Sub(t)
}
