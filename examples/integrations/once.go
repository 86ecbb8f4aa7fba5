// Package integrations uses leasehold with routers, gRPC, schedulers and migration tools. Copy what you need.
//
// Each scheduler has an interface for locks, but none of them can tell a job that its lock is lost. So prefer [Once],
// which works with all of them: its context ends when the lock is lost.
package integrations

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
)

// Once returns [mutex.Client.Once] as a task for a scheduler.
func Once(locks *mutex.Client, name string, hold time.Duration, work func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := locks.Once(ctx, name, hold, work)
		return err
	}
}
