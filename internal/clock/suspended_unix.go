//go:build linux || darwin

package clock

import (
	"math"
	"time"

	"golang.org/x/sys/unix"
)

// suspendedBounds returns a lower and an upper bound for the time that the machine has spent suspended. It reads the
// boot clock between two readings of the clock that stops during sleep.
func suspendedBounds() (low, high time.Duration) {
	before, err1 := read(awakeClock)
	boot, err2 := read(bootClock)
	after, err3 := read(awakeClock)
	if err1 != nil || err2 != nil || err3 != nil {
		return math.MinInt64 / 2, math.MaxInt64 / 2 // Such wide bounds leave the cached value unchanged.
	}
	return boot - after, boot - before
}

func read(id int32) (time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		return 0, err
	}
	return time.Duration(ts.Nano()), nil
}
