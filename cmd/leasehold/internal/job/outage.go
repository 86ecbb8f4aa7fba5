//go:build linux || darwin || windows

package job

import (
	"context"
	"syscall"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// storesOutcome reports whether the way in which a run ends decides what stays in the store: its record, its tick or its
// minimum hold. Only this process knows that outcome. If it exits without storing it, the run looks like a crash.
func (j Job) storesOutcome() bool { return j.Recurs() || j.recorded() }

// awaitStore waits until the client has stored the outcome of the command, until [command.outcomeWait] is over, or until a
// signal arrives. The client retries its writes meanwhile, and makes a last attempt when it is closed.
//
// A successful Unlock proves nothing, because that call does not fail if only the record is missing. Neither would a probe,
// because a server whose disk is full still responds.
func (c *command) awaitStore() {
	limit := c.outcomeWait()
	if limit <= 0 {
		return
	}
	c.waiting.refusal.Store(nil) // or untilSignal would print the holder for which the run has once waited
	awaitOutcome := link.Of(c.guard).Shared().AwaitOutcome

	// The exit code is that of the command, even if a signal ends the wait.
	_ = c.untilSignal(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()

		// After a loss, Unlock does not wait for the writes, so even a healthy store needs a moment.
		quietly, stop := context.WithTimeout(ctx, quietWait)
		defer stop()
		awaitOutcome(quietly)
		if quietly.Err() == nil || ctx.Err() != nil {
			return nil
		}

		c.Notices.Tell("the command has ended; waiting up to %s for the database, to store the outcome", display.Span(limit))
		awaitOutcome(ctx)
		return nil
	})
}

// quietWait is how long a run waits to store its outcome before it says so.
const quietWait = time.Second

// outcomeWait returns how long the run may wait for the store after its command. That is as long as it would have waited at
// its start, but at most five minutes, and not beyond --max-hold.
func (c *command) outcomeWait() time.Duration {
	// A terminal sends ^C only to the command if that is in the foreground.
	interruptedInTerminal := c.exited != nil && c.exited.Code == 128+int(syscall.SIGINT)
	if c.asked != 0 || interruptedInTerminal {
		return 0
	}

	// An enclosing run would lose its own lock during the wait, and skip the steps after this one.
	if len(c.enclosing) > 0 {
		return 0
	}

	wait := limits.MaxOutage
	if c.Recurs() {
		wait = c.storeWait()
	}
	if !c.SkipsIfHeld && c.Wait >= 0 {
		wait = min(wait, c.Wait)
	}
	if c.MaxHold > 0 {
		wait = min(wait, c.MaxHold-time.Since(c.startedAt))
	}
	return wait
}
