package mutex

import (
	"reflect"
	"slices"
	"time"
)

// cronLibraries are the packages whose schedules return a tick in the zone of the argument of Next, whichever zone they name.
// Only an exported field reveals that zone. It is read by reflection, so that no program has to link these packages.
var cronLibraries = []string{"github.com/robfig/cron/v3", "github.com/netresearch/go-cron"}

// inZoneOf returns a tick in the zone that its schedule names, so that the tick has the same date on every machine. The
// tick of a schedule that is not from [cronLibraries] stays as it is.
func inZoneOf(s Schedule, tick time.Time) time.Time {
	value := reflect.Indirect(reflect.ValueOf(s))
	if tick.IsZero() || value.Kind() != reflect.Struct || !slices.Contains(cronLibraries, value.Type().PkgPath()) {
		return tick
	}

	if union := value.FieldByName("Schedules"); union.Kind() == reflect.Slice {
		for _, element := range union.Seq2() {
			member, ok := reflect.TypeAssert[Schedule](element)
			if ok && member.Next(tick.Add(-time.Nanosecond)).Equal(tick) {
				return inZoneOf(member, tick)
			}
		}
	}

	if field := value.FieldByName("Location"); field.IsValid() {
		zone, _ := reflect.TypeAssert[*time.Location](field)
		if zone != nil && zone != time.Local {
			return tick.In(zone)
		}
	}
	return tick.UTC() // a schedule that names no zone has the ticks of UTC
}
