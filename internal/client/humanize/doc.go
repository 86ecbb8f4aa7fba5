// Package humanize formats the names, owners and times of leases for display. The CLI and the dashboard share it, so
// that both show a lock in the same way.
package humanize
