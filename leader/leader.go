// Package leader elects one leader among several processes, and lets any process find out who it is.
//
// Every candidate calls [Run] with the same name:
//
//	err := leader.Run(ctx, locks, "scheduler", func(ctx context.Context) error {
//		return schedule(ctx) // runs only on the leader, and must return when ctx is canceled
//	}, mutex.WithMetadata(myAddress))
//
// The leader is simply the holder of the lock with that name, so leadership has the same guarantee and the same limits
// as a lock from package [mutex]. The time from acquiring the lock to losing or releasing it is called a term. To find
// the current leader, for example to forward a request to it, use an [Observer].
//
// A statement or a request that a leader has already sent can still take effect during the next term. If that would do
// harm, write in [mutex.Client.DoTx] with [mutex.WithJoin], or send the fencing token along.
package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/mutex"
)

// termBackoff is the backoff between two terms. It gives other candidates a chance when this process keeps failing as
// the leader.
var termBackoff = backoff.Restarts

// Run makes this process a candidate until ctx is canceled. Whenever the process becomes the leader, Run calls lead.
// When lead returns, the process steps down, and becomes a candidate again. lead must return when its context is
// canceled, because another process may become the leader soon afterwards.
//
// Between two terms, Run waits for up to a second. Each time that lead fails within a minute, this backoff doubles, up
// to one minute. Run logs the errors of lead with the client's logger. If lead panics, Run releases the lock, and lets
// the panic continue.
//
// Run accepts the options of [mutex.Client.Lock], and always adds [mutex.WithStandby]. Use [mutex.WithMetadata] to set
// the [Term.Note] that observers see.
//
// To let the leader finish its current batch of work on shutdown, pass [mutex.WithoutCancel]. Canceling ctx then does not
// end a term that has begun, so lead must check ctx between batches, and give each batch a timeout. It should also log the
// error of its last batch, because Run logs nothing after ctx has been canceled. See docs/recipes.md for a sample.
//
// Run keeps waiting through a database outage. If the client has worked before, Run also waits while the table or a
// permission is missing, as happens during a restore. It returns nil once ctx has been canceled and the process has
// stepped down. Otherwise, the error matches [mutex.ErrClosed], [mutex.ErrInvalid] or [mutex.ErrMisconfigured]. With
// [mutex.WithParent] or [mutex.WithJoin], it can also match context.Canceled or [mutex.ErrLost].
func Run(ctx context.Context, locks *mutex.Client, name string, lead func(context.Context) error, opts ...mutex.Option) error {
	if ctx == nil || locks == nil || lead == nil {
		return fmt.Errorf("leader: %w call of Run: the context, the client or the function is nil", mutex.ErrInvalid)
	}

	// If opts include WithMinHold, a standby waits for the current leader only if WithWait is given too. Its value does
	// not matter.
	opts = append(slices.Clip(opts), mutex.WithWait(0), mutex.WithStandby())

	failures := 0
	for {
		var led bool
		var failure error
		var lasted time.Duration
		err := locks.Do(ctx, name, func(term context.Context) error {
			began := time.Now()
			err := lead(term)
			led = true
			lasted = time.Since(began)
			if term.Err() == nil {
				failure = err
			}
			return err
		}, opts...)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // canceling ctx is the normal way to stop
		case !led && !isTemporary(err):
			return fmt.Errorf("leader: %w", err)
		case failure != nil && lasted < termBackoff.Max:
			failures++
		case led:
			failures = 0
		}

		pause := backoff.Jitter(termBackoff.Delay(failures))
		if failure != nil {
			locks.Logger().ErrorContext(ctx, "leasehold: the leader's work has failed",
				"name", name, "pause", pause, "err", failure.Error())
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

// isTemporary reports whether a candidate may still get the lock after this error.
func isTemporary(err error) bool {
	return errors.Is(err, mutex.ErrHeld) || errors.Is(err, mutex.ErrUnavailable)
}
