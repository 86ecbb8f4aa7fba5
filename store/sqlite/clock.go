package sqlite

import (
	"runtime"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// reading is a point in time on both of the machine's clocks. All processes on the machine share these clocks, so a
// reading can be stored in the file and compared by another process.
type reading struct {
	wall   int64  // nanoseconds since 1970; users and time servers may change it
	boot   int64  // nanoseconds since the machine started, including suspended time; cannot be changed
	bootID string // changes with each reboot; if it is empty, the ID is unknown and boot is meaningless
}

// add returns the time d later.
func (r reading) add(d time.Duration) reading {
	r.wall += int64(d)
	r.boot += int64(d)
	return r
}

// sub returns the time from earlier to r. It prefers the boot clock, which cannot be set, but that clock can only
// compare readings from the same boot. For any others, sub uses the wall clock.
func (r reading) sub(earlier reading) time.Duration {
	if r.bootID != "" && r.bootID == earlier.bootID {
		return time.Duration(r.boot - earlier.boot)
	}
	return time.Duration(r.wall - earlier.wall)
}

// clock returns the current time. Tests replace it.
type clock func() reading

// systemClock returns the machine's clock. It reads the boot ID only once, because that cannot change while the process
// runs.
func systemClock() clock {
	id := bootID()
	return func() reading {
		return reading{wall: time.Now().UnixNano(), boot: sinceBoot(), bootID: id}
	}
}

// warnings reports if leases have to follow the wall clock although this system has a boot clock.
func (c clock) warnings() []store.Finding {
	remedy, hasBootClock := map[string]string{
		"linux":  "let this program read /proc/sys/kernel/random/boot_id (with systemd, remove ProcSubset=pid)",
		"darwin": "let this program read the sysctl kern.bootsessionuuid",
	}[runtime.GOOS]

	if !hasBootClock || c().bootID != "" {
		return nil
	}

	return []store.Finding{{
		Check:  "clock",
		Remedy: remedy,
		Found:  "the boot ID is hidden, so leases follow the wall clock, and setting it forward ends them early",
	}}
}
