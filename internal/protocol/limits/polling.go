package limits

import "time"

// This file defines how often a waiter polls. See the paced-polling rule in package store.

// The bounds for the pause between two polls of a waiter.
const (
	ShortestPause = 100 * time.Millisecond // the pause while holds are short
	LongestPause  = time.Second            // the pause of a lone waiter while holds are long
	LongestWait   = 15 * time.Second       // the longest pause of all, which is reached with about a hundred waiters

	// LongestNextPause is the longest pause of the waiter that is next in line, if the store cannot notify it of a
	// release.
	LongestNextPause = 125 * time.Millisecond

	// Steps is the number of waiters that may poll during one pause. So however many waiters there are, together they
	// poll at most Steps times as often as a single one.
	Steps = 7
)

// A standby may wait for months, and some servers count its requests. So after a while it switches to
// slow polling, and gets a next-waiter row that lasts until its next poll. Without that row, a holder that locks again
// immediately would always win.
const (
	SlowAfter = time.Minute     // how long a wait and a hold must both last before slow polling begins
	SlowPause = 4 * time.Second // the pause between two slow polls

	// LongestWaiterTTL is how long the next-waiter row of a slow poller lives. As for any waiter, the row has 400 ms left
	// when the next poll is due.
	LongestWaiterTTL = SlowPause + 400*time.Millisecond
)

// PollsSlowly reports whether a waiter should poll slowly, given how long it has waited and how long the name has been held.
func PollsSlowly(waited, held time.Duration) bool { return min(waited, held) >= SlowAfter }

// Pause returns the pause of a lone waiter for a name that has been held for the given time. The pause is a fraction of
// that time, so that the waiter polls at least once during the next hold of the same length.
func Pause(held time.Duration) time.Duration { return min(max(held*3/4, ShortestPause), LongestPause) }

// Step returns the time between the polls of two waiters that have the given pause.
func Step(pause time.Duration) time.Duration { return min(pause, LongestPause) / Steps }
