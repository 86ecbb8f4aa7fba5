package sqlite

import "golang.org/x/sys/unix"

// sinceBoot reads the only clock of macOS that includes sleep and does not follow a time server.
func sinceBoot() int64 { return clockGettime(unix.CLOCK_MONOTONIC_RAW) }

// bootID does not use kern.boottime, which changes with the wall clock.
func bootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid") // "" after an error
	return id
}
