// Package leader elects one leader among several processes, and tells the others who it is.
//
// The leader is the holder of a lock. Each candidate calls [Run]. Any process, candidate or not, can ask an [Observer]
// who leads. Leadership has the promises and the limits of a lock: see package mutex.
package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/backoff"
	"github.com/aaravsoft/leasehold/mutex"
)

// pauses are the pauses after terms that ended early. They keep a process whose work fails from leading all the time.
var pauses = backoff.Restarts

// Run waits until this process leads, calls lead, and steps down when lead returns. Then it waits again. lead must stop
// when its context ends, because another process may lead soon after that.
//
// Between two terms Run pauses for up to a second. The pause doubles, up to a minute, each time that lead fails within a
// minute. Run logs these errors with the client's logger. If lead panics, Run releases the lock and passes the panic on.
//
// The options are those of [mutex.Client.Lock]; Run adds [mutex.WithStandby]. [mutex.WithMetadata] sets the [Term.Note].
//
// Run outlasts outages. Once the store has worked, it also outlasts a missing table or permission, as during a restore.
// It returns nil when ctx has ended and this process has stepped down. Otherwise the error is [mutex.ErrClosed] or
// [mutex.ErrNested], or has the class [mutex.ErrInvalid] or [mutex.ErrMisconfigured].
func Run(ctx context.Context, locks *mutex.Client, name string, lead func(context.Context) error, opts ...mutex.Option) error {
	if ctx == nil || locks == nil || lead == nil {
		return fmt.Errorf("leader: %w call of Run: the context, the client or the function is nil", mutex.ErrInvalid)
	}
	opts = append(slices.Clip(opts), mutex.WithWait(0), mutex.WithStandby()) // WithWait, with any value, makes a standby wait through a minimum hold
	for failures := 0; ; {
		var led bool
		var failure error
		var lasted time.Duration
		err := locks.Do(ctx, name, func(term context.Context) error {
			began := time.Now()
			err := lead(term)
			if led, lasted = true, time.Since(began); term.Err() == nil {
				failure = err
			}
			return err
		}, opts...)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the caller has asked for this end
		case !led && !errors.Is(err, mutex.ErrHeld) && !errors.Is(err, mutex.ErrUnavailable):
			return fmt.Errorf("leader: %w", err)
		case failure != nil && lasted < pauses.Max:
			failures++
		case led:
			failures = 0
		}
		pause := backoff.Jitter(pauses.Delay(failures))
		if failure != nil {
			locks.Logger().ErrorContext(ctx, "leasehold: the leader's work has failed", "name", name, "pause", pause, "err", failure.Error())
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		case <-locks.Done():
			return fmt.Errorf("leader: %w", mutex.ErrClosed)
		}
	}
}
