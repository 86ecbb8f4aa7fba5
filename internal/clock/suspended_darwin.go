package clock

import "golang.org/x/sys/unix"

// On macOS, CLOCK_MONOTONIC keeps running during sleep. NTP adjusts its speed but not that of CLOCK_UPTIME_RAW, so the
// difference between the two also drifts slowly, in either direction.
const (
	awakeClock = unix.CLOCK_UPTIME_RAW
	bootClock  = unix.CLOCK_MONOTONIC
)
