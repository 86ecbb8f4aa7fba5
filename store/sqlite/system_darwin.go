package sqlite

import (
	"strings"

	"golang.org/x/sys/unix"
)

// sinceBoot reads the only clock of macOS that includes sleep and does not follow a time server.
func sinceBoot() int64 { return clockGettime(unix.CLOCK_MONOTONIC_RAW) }

// bootID returns the ID of this boot. It does not use kern.boottime, because that changes when the wall clock is set.
func bootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid") // "" after an error
	return id
}

// diskOf describes the disk of a file. ok is false if the system does not say.
func diskOf(path string) (d disk, ok bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return d, false
	}

	d.name = unix.ByteSliceToString(s.Fstypename[:])
	d.free = s.Bavail * uint64(s.Bsize)
	switch {
	case strings.Contains(d.name, "fuse"): // a FUSE mount can claim to be local even if it is not
		d.reach = unknown
	case s.Flags&unix.MNT_LOCAL == 0:
		d.reach = remote
	}
	return d, true
}
