// Package limits defines the timeouts and polling intervals on which clients and stores must agree.
package limits

import "time"

// MaxCall is the longest timeout of a single call to the store.
const MaxCall = 10 * time.Second

// Silence is how long a store waits for the response to a statement before it gives up on the connection. Without such
// a timeout, a driver would wait forever. Silence is longer than any caller waits, and also longer than the 10 s for
// which a primary waits for a synchronous replica by default.
const Silence = 15 * time.Second

// Read is the timeout of a read by the dashboard or by the observer of a leader.
const Read = 5 * time.Second

// MinCall is the shortest timeout for which a call is still worth sending.
const MinCall = 10 * time.Millisecond

// Call returns the timeout of one call for a lease with the given trust window. Three attempts fit into the window.
func Call(trust time.Duration) time.Duration { return min(trust/3, MaxCall) }

// The bounds for the time that a release may take, including its retries.
const (
	MinRelease = time.Second
	MaxRelease = MaxCall / 2
)

// Release returns how long a release may retry, given what is left of the lease's trust window. Retrying for much
// longer than that would be pointless, because the row expires soon afterwards anyway.
func Release(left time.Duration) time.Duration { return min(max(left, MinRelease), MaxRelease) }

// MaxOutage is how long a client waits after an error that could mean either an outage or a wrong configuration. A
// failover, or maintenance on Azure SQL, usually takes less than a minute.
const MaxOutage = 5 * time.Minute

// WholeMillis rounds a duration up to whole milliseconds, because stores accept only such TTLs.
func WholeMillis(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}
