// Package integrations shows how to use leasehold with routers, gRPC, schedulers and migration tools. Copy what you
// need.
//
// Each scheduler has its own interface for locks, but none of those interfaces can tell a job that its lock is lost. So
// prefer [Once], which works with every scheduler and cancels the job's context in that case.
package integrations

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
)

// Once returns [mutex.Client.Once] as a task for a scheduler. Each job needs a name of its own.
//
// The task does not know its schedule, so an instance that starts the task more than hold too late repeats the tick. The
// sample in examples/schedulers.md shows how to skip such a tick, and how to schedule in UTC.
func Once(
	locks *mutex.Client,
	name string,
	hold time.Duration,
	work func(context.Context) error,
) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := locks.Once(ctx, name, hold, work)
		return err
	}
}
