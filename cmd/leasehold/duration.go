package main

import (
	"errors"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
)

// duration is a flag value that accepts a number of seconds, as flock(1) does, or a number with a unit. A negative
// value means that the flag is not set.
type duration time.Duration

// Set implements [pflag.Value].
func (d *duration) Set(text string) error {
	text, hasMinus := strings.CutPrefix(text, "-")
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}

	value, err := parseDays(text)
	if err != nil {
		return errors.New("use seconds, or a time with a unit such as 500ms, 10m, 1h30m or 3d")
	}

	negated := hasMinus && value > 0 // "-0" is zero
	if negated || value < 0 {
		return errors.New("it must not be negative")
	}

	*d = duration(value)
	return nil
}

// parseDays is like [time.ParseDuration], but also accepts leading weeks and days of 24 hours, and "min" for "m".
// Examples are "1w", "1d12h" and "10min".
func parseDays(text string) (time.Duration, error) {
	units := []struct {
		name  string
		hours int
	}{{"w", 7 * 24}, {"d", 24}}

	// ParseDuration sums repeated units and rejects an overflow, so "2d" is passed to it as 24 times "2h".
	var hours strings.Builder
	for _, unit := range units {
		number, rest, found := strings.Cut(text, unit.name)
		if found && strings.Trim(number, "0123456789.") == "" {
			hours.WriteString(strings.Repeat(number+"h", unit.hours))
			text = rest
		}
	}

	return time.ParseDuration(hours.String() + strings.Replace(text, "min", "m", 1))
}

// String implements [pflag.Value].
func (d *duration) String() string {
	if *d < 0 {
		return ""
	}
	return display.Span(time.Duration(*d))
}

// Type implements [pflag.Value].
func (*duration) Type() string { return "time" }
