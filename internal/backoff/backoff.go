// Package backoff computes the pauses between attempts.
package backoff

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// Policy describes pauses that grow from Min to Max.
type Policy struct {
	Min, Max time.Duration
	Factor   float64 // by which each pause is longer than the one before; zero means 2
}

// Retries are the pauses before a call to the store is repeated.
var Retries = Policy{Min: 25 * time.Millisecond, Max: time.Second}

// Restarts are the pauses before work that should have lasted is started again.
var Restarts = Policy{Min: time.Second, Max: time.Minute}

// Delay returns pause number n, counted from zero.
func (p Policy) Delay(n int) time.Duration {
	return time.Duration(min(float64(p.Min)*math.Pow(cmp.Or(p.Factor, 2), float64(n)), float64(p.Max)))
}

// Jitter returns a random time between d/2 and d, so that processes that failed together do not try again together.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(max(d/2, 1)) }

// Sleep waits for d. It returns false if ctx ends first.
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
