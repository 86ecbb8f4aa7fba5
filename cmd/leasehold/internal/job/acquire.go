//go:build linux || darwin || windows

package job

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/mutex"
)

// Acquire waits for the job's lock exactly like [Run]. Instead of running a command, it detaches the lock for d, and calls
// deliver with the handle. If deliver fails, or a signal arrives before it is called, Acquire releases the lock again,
// because nobody else could.
func Acquire(ctx context.Context, job Job, host Host, d time.Duration, deliver func(mutex.Handle) error) error {
	r := newRunner(job, host)
	stopSignals := r.receiveSignals(ctx)
	defer stopSignals()

	return r.withLock(func(guard *mutex.Guard) error {
		handle, err := r.client.Detach(guard, d)
		if err != nil {
			r.detachedFor = d
			return err
		}
		if sig := r.pendingSignal(); sig != 0 {
			err = interrupted(sig)
		} else {
			err = deliver(handle)
		}
		if err == nil {
			return nil
		}

		if err := r.client.Release(context.Background(), handle); err != nil {
			r.Notices.Fault("%s could not be released again, and stays locked for up to %s: %s",
				display.Quote(guard.Name()), display.Span(d), r.Explain(err))
		}
		return err
	})
}
