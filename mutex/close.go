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

	"github.com/aaravsoft/leasehold/internal/errwrap"
	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/store"
)

// Close ends the contexts of all guards, and the waits of all callers, with [ErrClosed]. It returns when all guards are
// unlocked or lost, or when ctx ends. Until then the locks are renewed, at most for Drain, so that the work can stop
// while it is protected. Close does not delete the rows of running work. Unlock still works afterwards, within 100 ms.
//
// The error lists each lock that was still held when ctx ended, or that was lost before its Unlock, and each release
// that is not confirmed. The rows of these locks expire. It also says how many outcomes of jobs the client could not record.
// Close may be called again. It closes the store only with [Config].CloseStore.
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
		h.control.Close()
	}
	if c.idle(ctx) {
		_ = c.tasks.wait(ctx) // clean-ups may take as long as they need
	}
	c.finished.Store(true)
	left := append(c.leftBehind(), c.jobsLeftBehind()...)
	if c.renewer.Close(ctx) != nil {
		left = append(left, errors.New("a renewal has not been answered"))
	}
	if !c.events.wait(ctx) {
		grace, cancel := context.WithTimeout(context.Background(), briefRelease) // wait a little, even if ctx has ended
		defer cancel()
		if !c.events.wait(grace) {
			left = append(left, errors.New("a hook, the logger, the tracer or a method of a context has not returned"))
		}
	}
	if closer, ok := store.As[io.Closer](c.store); ok && c.cfg.CloseStore {
		if err := closer.Close(); err != nil {
			left = append(left, err)
		}
	}
	switch {
	case len(left) == 0:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("mutex: close: %w: %w", errwrap.ContextError(ctx), errors.Join(left...))
	}
	return fmt.Errorf("mutex: close: %w", errors.Join(left...))
}

// idle waits until no lock is held and no caller waits. It returns false if ctx ends first.
func (c *Client) idle(ctx context.Context) bool {
	for {
		c.mu.Lock()
		busy := len(c.held) > 0
		for _, q := range c.queues {
			busy = busy || len(q.waiters) > 0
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

// leftBehind stops the renewals of locks that are still held. It returns an error for each of them, and for each failed
// release.
func (c *Client) leftBehind() []error {
	c.mu.Lock()
	held := slices.Collect(maps.Values(c.held))
	errs := append(c.cleaner.Errors(), c.failed...)
	for _, q := range c.sets {
		for b := range q.tenures {
			errs = append(errs, unanswered(b.Name))
		}
	}
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	for _, name := range slices.Sorted(maps.Keys(c.queues)) {
		if c.queues[name].tenure != nil {
			errs = append(errs, unanswered(name))
		}
	}
	c.mu.Unlock()
	slices.SortFunc(held, func(a, b *heldLock) int { return strings.Compare(a.name(), b.name()) })
	for _, h := range held {
		h.control.Abandon()
		what := "is still held"
		if h.control.State().Unlocked {
			what = "is unlocked, but the store has not confirmed it"
		}
		errs = append(errs, fmt.Errorf("%q %s; its row expires within %v", h.name(), what, max(h.ttl, limits.WholeMillis(h.minHold-time.Since(h.since)))))
	}
	return errs
}

func unanswered(name string) error {
	return fmt.Errorf("%q: the release after a Lock that failed has not been answered", name)
}
