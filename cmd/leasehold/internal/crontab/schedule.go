package crontab

import (
	"time"

	cron "github.com/netresearch/go-cron"
)

// Schedule has the ticks of a crontab line in a time zone. When the clocks change, it follows the rules of cron(8):
//
//   - A job with fixed times is due when the clock first reaches such a time. A time that the change skips is therefore
//     due at the change, and a time that the change repeats is due only once.
//   - Any other job is due whenever the clock shows a matching time.
type Schedule struct {
	readings cron.Schedule // the matching readings of the wall clock; see reading
	zone     *time.Location
	fixed    bool
}

// Next returns the first tick after t in the schedule's zone, or the zero time if there is none.
func (s *Schedule) Next(t time.Time) time.Time {
	t = t.In(s.zone)
	passed := reading(t)
	if s.fixed {
		passed = highestReading(t)
	}

	// Each iteration searches one period in which the zone's offset is constant.
	for {
		match := s.readings.Next(passed)
		if match.IsZero() {
			return match
		}

		wait := max(match.Sub(reading(t)), 0) // The difference is negative if the clock has jumped over the match.
		due := t.Add(wait)
		end := periodEnd(t)
		if end.IsZero() || due.Before(end) {
			return due
		}

		t = end
		if !s.fixed {
			passed = reading(t).Add(-time.Nanosecond)
		}
	}
}

// reading returns what the wall clock in t's zone shows at t. The result is in UTC, where every reading exists once.
func reading(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// highestReading returns the latest time that the wall clock has shown until t. That differs from its current reading
// only while the clock repeats an hour.
func highestReading(t time.Time) time.Time {
	change, _ := t.ZoneBounds()
	beforeChange := reading(change.Add(-time.Nanosecond))
	if beforeChange.After(reading(t)) {
		return beforeChange
	}
	return reading(t)
}

// periodEnd returns a time after t until which the offset of t's zone is constant, or the zero time if it never changes.
func periodEnd(t time.Time) time.Time {
	_, end := t.ZoneBounds()
	if !end.IsZero() && !end.After(t) { // If a zone continues by a rule, ZoneBounds ends a leap year one day early.
		return end.Add(24 * time.Hour)
	}
	return end
}
