//go:build linux || darwin || windows

package job

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// storesOutcome reports whether the way in which a run ends decides what stays in the store: its record, its tick or its
// minimum hold. Only this process knows that outcome. If it exits without storing it, the run looks like a crash.
func (j Job) storesOutcome() bool { return j.Recurs() || j.recorded() }

// awaitStore waits for a store that is unavailable when the command has ended, until [command.outcomeWait] is over or a signal
// arrives. The client retries its writes meanwhile, and makes a last attempt when it is closed.
//
// The store is probed even after a successful Unlock, because that call does not fail if only the record is missing.
func (c *command) awaitStore() {
	limit := c.outcomeWait()
	if limit <= 0 {
		return
	}
	deadline := time.Now().Add(limit)
	c.waiting.refusal.Store(nil) // or untilSignal would print the holder for which the run has once waited

	// The exit code is that of the command, even if a signal ends the wait.
	_ = c.untilSignal(func(ctx context.Context) error {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if !c.storeIsDown(ctx) {
			return nil
		}

		c.Notices.Tell("the command has ended; waiting up to %s for the database, to store the outcome", display.Span(limit))
		for backoff.Sleep(ctx, backoff.Jitter(backoff.Retries.Max)) {
			if !c.storeIsDown(ctx) && ctx.Err() == nil {
				// A write may still hang on a dead connection, and the last attempt comes only after its timeout.
				c.closeLimit += min(limits.MaxCall, time.Until(deadline))
				break
			}
		}
		return nil
	})
}

func (c *command) storeIsDown(ctx context.Context) bool {
	return errors.Is(c.client.Health(ctx).Store, store.ErrUnavailable)
}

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
