package mutex

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/client/progress"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Close shuts the client down gracefully. It cancels the contexts of all guards, and ends the waits of all callers,
// with [ErrClosed]. Then it waits until every guard is unlocked or lost, or until ctx is done. Meanwhile the locks are
// still renewed, for at most [Config].Drain, so that the work can stop under their protection. Close never deletes the
// row of work that is still running. After Close has returned, Unlock gives up after 100 ms. If Close has closed the store,
// as it does for a client from leasehold.Open, Unlock fails instead, and the row expires.
//
// A guard that is never unlocked is lost only after Drain and the rest of its trust window, which is almost a minute by
// default. So unlock a lock that the program holds for its lifetime, or give ctx a deadline.
//
// Close returns nil only if nothing is left behind. Otherwise the error lists each lock that was still held when ctx
// was done or was lost before its Unlock, and each release that the database has not confirmed. The rows of these locks
// expire by themselves. The error also says how many job outcomes could not be recorded.
//
// Close may be called more than once. It closes the store only if [Config].CloseStore is set. If the server does not
// respond, that can take a second beyond ctx, because the store lets running statements and logins finish.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	c.closed = true
	c.cancelOpen()
	c.stopListening()
	holds := slices.Collect(maps.Values(c.held))
	for _, q := range c.queues {
		q.close()
	}
	for _, q := range c.sets {
		q.close()
	}
	c.mu.Unlock()

	for _, h := range holds {
		h.control.Close() // cancels the guard's context, but keeps the lock
	}

	idle := c.waitUntilIdle(ctx)
	if idle {
		_ = c.tasks.wait(ctx) // if ctx is done first, the steps below report what is unfinished
	}
	c.finished.Store(true)

	errs := append(c.leftBehind(), c.jobsLeftBehind()...)
	if err := c.renewer.Close(ctx); err != nil {
		errs = append(errs, errors.New("timed out waiting for a renewal"))
	}
	if err := c.waitForCallbacks(ctx); err != nil {
		errs = append(errs, err)
	}
	if closer, ok := store.As[io.Closer](c.store); ok && c.cfg.CloseStore {
		if err := closer.Close(); err != nil {
			errs = append(errs, err)
		}
	}

	for i, err := range errs {
		errs[i] = progress.LeaseOnly(err) // a release with an unknown outcome must not be mistaken for a commit
	}
	switch {
	case len(errs) == 0:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("mutex: close: %w: %w", call.ContextError(ctx), errors.Join(errs...))
	}
	return fmt.Errorf("mutex: close: %w", errors.Join(errs...))
}

// isClosing reports whether Close has been called. It does not need Client.mu.
func (c *Client) isClosing() bool {
	select {
	case <-c.closing:
		return true
	default:
		return false
	}
}

// waitForCallbacks waits until the user's callbacks have returned. It gives them a little time even if ctx is done.
func (c *Client) waitForCallbacks(ctx context.Context) error {
	if err := c.events.wait(ctx); err == nil {
		return nil
	}

	grace, cancel := context.WithTimeout(context.Background(), briefRelease)
	defer cancel()
	if err := c.events.wait(grace); err != nil {
		return errors.New("timed out waiting for callbacks, such as a hook, the logger or the tracer")
	}
	return nil
}

// waitUntilIdle waits until no lock is held and no caller is waiting. It returns false if ctx is done first.
func (c *Client) waitUntilIdle(ctx context.Context) bool {
	for {
		c.mu.Lock()
		busy := len(c.held) > 0
		for _, q := range c.queues {
			busy = busy || q.waiters > 0
		}
		if !busy {
			c.mu.Unlock()
			return true
		}

		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		changed := c.changed
		c.mu.Unlock()

		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// leftBehind stops renewing the locks that are still held, and returns an error for each of them. It also returns an
// error for each unconfirmed release, each lock that was lost during Close, and each failed Lock whose cleanup has not
// finished.
func (c *Client) leftBehind() []error {
	c.mu.Lock()
	held := slices.Collect(maps.Values(c.held))
	errs := append(c.cleaner.Errors(), c.failed...)
	for _, q := range c.sets {
		for bid := range q.trackers {
			errs = append(errs, cleanupTimedOut(bid.Name))
		}
	}
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	for _, name := range slices.Sorted(maps.Keys(c.queues)) {
		if c.queues[name].tracker != nil {
			errs = append(errs, cleanupTimedOut(name))
		}
	}
	c.mu.Unlock()

	slices.SortFunc(held, func(a, b *heldLock) int { return strings.Compare(a.name(), b.name()) })
	for _, h := range held {
		h.control.Abandon() // stops the renewals
		if h.isTick() {
			continue // the lock of its job is reported
		}

		what := "is still held"
		if h.control.State().Unlocked {
			what = "is unlocked, but the store has not confirmed it"
		}
		holdLeft := limits.WholeMillis(h.minHold - time.Since(h.since))
		errs = append(errs, fmt.Errorf("%q %s; its row expires within %v", h.name(), what, max(h.ttl, holdLeft)))
	}
	return errs
}

func cleanupTimedOut(name string) error {
	return fmt.Errorf("%q: cleanup after a failed Lock timed out", jobs.LockName(name))
}
