// Package crontab reads the schedule of "leasehold run --schedule", and finds the moments at which cron starts such a job.
//
// A cron library parses the fields, and matches them against the wall clock. This package applies the time zone itself,
// because the libraries differ from cron on the days when the clocks change. A start that cron makes at another moment
// than the schedule expects would belong to the previous tick, and would be skipped.
package crontab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // Windows and many container images have no zone files.

	cron "github.com/netresearch/go-cron"
)

// syntax is that of a crontab line. If both the day of the month and the day of the week are restricted, either of them
// makes a tick.
const syntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.LenientSteps | cron.StrictDays

var (
	errInterval = errors.New("instances cannot agree on the ticks of an interval; " +
		"write fixed times, as in '*/10 * * * *', or use --min-hold")
	errNoZone = errors.New("this machine is not in UTC, so name the time zone of the scheduler, " +
		"as in 'CRON_TZ=Europe/Berlin 0 3 * * *'")
	errAmbiguousDays = errors.New("if one of the two day fields has a step such as */2, cron requires both to match, " +
		"but Kubernetes only one; put * in one of them, or write the step as 1-31/2 if one match is enough")
)

// Parse reads the five time fields of a crontab line, or a shorthand such as @daily, optionally after CRON_TZ=ZONE.
//
// A schedule without a zone is in UTC. It is rejected if it would have other ticks in local, which is the machine's zone,
// because machines in different zones would then each run the job.
func Parse(text string, local *time.Location) (*Schedule, error) {
	fields := strings.Fields(text)
	parsed, err := cron.MustNewParser(syntax).Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, fmt.Errorf("%w; write the five time fields of a crontab line, as in 'CRON_TZ=UTC 0 3 * * *'", err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errInterval
	}
	if hasAmbiguousDays(fields) {
		return nil, errAmbiguousDays
	}

	zone := spec.Location
	if zone == time.Local { // The text names no zone.
		if dependsOnZone(spec, local) {
			return nil, errNoZone
		}
		zone = time.UTC
	}

	spec.Location = time.UTC
	return &Schedule{readings: spec, zone: zone, fixed: hasFixedTimes(fields)}, nil
}

// hasAmbiguousDays reports whether schedulers disagree on the days of a valid schedule. They do if both day fields are
// restricted, and one of them begins with a star. A wrong guess would either lose runs or add some.
func hasAmbiguousDays(fields []string) bool {
	if len(fields) < 5 {
		return false
	}
	day := fields[len(fields)-3]
	weekday := fields[len(fields)-1]

	everyDay := []string{"*", "*/1", "?"}
	if slices.Contains(everyDay, day) || slices.Contains(everyDay, weekday) {
		return false
	}
	return strings.HasPrefix(day, "*") || strings.HasPrefix(weekday, "*")
}

// hasFixedTimes reports whether cron treats a valid schedule as one with fixed times of the day. It does so unless the
// minute or the hour begins with a star.
func hasFixedTimes(fields []string) bool {
	if len(fields) < 5 {
		return !slices.Contains(fields, "@hourly")
	}
	minute := fields[len(fields)-5]
	hour := fields[len(fields)-4]
	return !strings.HasPrefix(minute, "*") && !strings.HasPrefix(hour, "*")
}

// dependsOnZone reports whether spec has other ticks in zone than in UTC during any month of the coming year.
func dependsOnZone(spec *cron.SpecSchedule, zone *time.Location) bool {
	for month := range 12 {
		_, offset := time.Now().AddDate(0, month, 0).In(zone).Zone()
		if offset != 0 && !repeatsAfter(spec, offset/60) {
			return true
		}
	}
	return false
}

// repeatsAfter reports whether spec has the same ticks in every hour, and keeps them if it is shifted by some minutes.
// For example, */10 keeps its ticks in India, which is 330 minutes ahead of UTC, but @hourly does not.
func repeatsAfter(spec *cron.SpecSchedule, minutes int) bool {
	everyDay := hasAll(spec.Dom, 1, 31) && hasAll(spec.Month, 1, 12) && hasAll(spec.Dow, 0, 6)
	if !everyDay || !hasAll(spec.Hour, 0, 23) {
		return false
	}

	shift := minutes%60 + 60 // positive, even west of Greenwich
	for minute := range 60 {
		if has(spec.Minute, minute) != has(spec.Minute, (minute+shift)%60) {
			return false
		}
	}
	return true
}

// has reports whether a parsed field, which is a set of bits, contains a value.
func has(field uint64, value int) bool { return field&(1<<value) != 0 }

func hasAll(field uint64, first, last int) bool {
	for value := first; value <= last; value++ {
		if !has(field, value) {
			return false
		}
	}
	return true
}
