package call

import "time"

// MaxLimit is the longest that any caller waits for one call to the store.
const MaxLimit = 10 * time.Second

// Silence is how long a statement that was sent may go without an answer. It is longer than any caller waits, and than
// the 10 s for which a primary waits for a synchronous replica by default. A driver would wait for ever.
const Silence = 15 * time.Second

// ReadLimit is the time limit of a read by the dashboard or by an observer of a leader.
const ReadLimit = 5 * time.Second

// MinLimit is the shortest limit that is worth a call.
const MinLimit = 10 * time.Millisecond

// Limit returns the time limit of one call for a lease that is trusted this long. Three attempts fit in.
func Limit(trust time.Duration) time.Duration { return min(trust/3, MaxLimit) }

// The bounds of a release with all its attempts.
const (
	MinRelease = time.Second
	maxRelease = MaxLimit / 2
)

// ReleaseLimit returns how long a release may take: as long as the lease is still trusted, because the row expires soon
// after that, but within the bounds.
func ReleaseLimit(left time.Duration) time.Duration { return min(max(left, MinRelease), maxRelease) }
