package limits

import (
	"sync/atomic"
	"time"
)

// skipped is the part of the waiting period that a test has cut off.
var skipped atomic.Int64

// WaitingPeriod returns how long a running store refuses a primary that may lack its locks, such as one on an earlier
// timeline. If the primary that the store knows is only restarting or failing over, it is back by then.
func WaitingPeriod() time.Duration { return MaxOutage - time.Duration(skipped.Load()) }

// ShortenWaitingPeriod changes the period for all stores of the process, until restore is called. It is only for the
// drills, whose real servers rule out fake time.
func ShortenWaitingPeriod(to time.Duration) (restore func()) {
	skipped.Store(int64(MaxOutage - to))
	return func() { skipped.Store(0) }
}
