// Package backoff computes the delays between retries: exponential backoff with jitter.
package backoff

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// Policy describes delays that grow exponentially from Min to Max.
type Policy struct {
	Min    time.Duration
	Max    time.Duration
	Factor float64 // the ratio between one delay and the previous one; zero means 2
}

// Retries is the backoff for retrying a call to the store.
var Retries = Policy{Min: 25 * time.Millisecond, Max: time.Second}

// Restarts is the backoff for restarting long-running work that has failed, such as that of a leader.
var Restarts = Policy{Min: time.Second, Max: time.Minute}

// Delay returns the delay after n earlier retries, so Delay(0) is Min.
func (p Policy) Delay(n int) time.Duration {
	return time.Duration(min(float64(p.Min)*math.Pow(cmp.Or(p.Factor, 2), float64(n)), float64(p.Max)))
}

// Jitter returns a random duration between d/2 and d, so that processes that failed together do not retry together.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(max(d/2, 1)) }

// Sleep waits for d. It returns false if ctx is canceled first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
