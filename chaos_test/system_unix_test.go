//go:build unix

package chaos

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// sinceBoot reads a clock that all processes of a machine share.
func sinceBoot() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // never fails for a clock that exists
	return time.Duration(ts.Nano())
}

// lockFile keeps others out until the file is closed.
func lockFile(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) }
