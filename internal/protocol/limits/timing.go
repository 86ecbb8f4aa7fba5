package limits

import "time"

// DefaultTTL is the TTL of a lock unless its user chooses another.
const DefaultTTL = 30 * time.Second

// MinMargin covers the errors of clocks and timers on a healthy machine.
const MinMargin = 50 * time.Millisecond

// MaxTTL is the longest TTL of a mutex, and MaxRenew is the longest default interval between its renewals.
const (
	MaxTTL   = 24 * time.Hour
	MaxRenew = time.Minute
)

// DefaultRenew returns a third of the TTL, but at most MaxRenew.
func DefaultRenew(ttl time.Duration) time.Duration { return min(ttl/3, MaxRenew) }

// DefaultMargin returns a tenth of the TTL, but at least MinMargin and at most half of it.
func DefaultMargin(ttl time.Duration) time.Duration {
	return min(max(ttl/10, MinMargin), ttl/2)
}

// MaxConfirm returns how long a grant may wait for the replicas, given its trust window and its renewal interval. A grant is
// not renewed while it waits, so this limit leaves its holder enough of the window to reach the first renewal.
func MaxConfirm(trust, renew time.Duration) time.Duration { return (trust - renew) * 9 / 10 }
