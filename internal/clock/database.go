package clock

import (
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// DatabaseTime returns the database's time at the moment when it read the row, which must be live. The result can be
// compared only with the times in other rows, because the local clock may differ.
func DatabaseTime(row store.Lease) time.Time { return row.Expires.Add(-row.Left) }

// HeldFor returns how long the lease had been held when the database read the row.
func HeldFor(row store.Lease) time.Duration { return DatabaseTime(row).Sub(row.Acquired) }

// SinceRenewal returns how long ago the lease had last been renewed or acquired when the database read the row.
func SinceRenewal(row store.Lease) time.Duration { return DatabaseTime(row).Sub(row.Renewed) }

// Since returns how long ago t, which is one of the row's times, was when the database read the row. The database's time cannot
// be derived from an expired row, so in that case Since uses this machine's clock.
func Since(row store.Lease, t time.Time) time.Duration {
	if row.Left <= 0 {
		return time.Since(t)
	}
	return DatabaseTime(row).Sub(t)
}
