package faultmatrix

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

const subject = "the client under test"

// enter records a new holder, and checks that it is the only one. A holder never becomes live again, so if the new one
// is still live after another was seen, both were live together. The check therefore needs no clock.
func (c *trial) enter(who string, live func() bool) {
	if others := c.liveHolders(); len(others) > 0 && live() {
		c.Errorf("one holder: %s has the lock together with %v", who, others)
	}
	c.locked(func() { c.holders[who] = live })
}

func (c *trial) liveHolders() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for who, live := range c.holders {
		if live() {
			names = append(names, who)
		}
	}
	return names
}

// contend asks the store for each row of the lock, as another process would, and releases what it gets.
func (c *trial) contend() {
	ctx := c.t.Context()
	for _, name := range c.way.names(c.name) {
		claim := store.Claim{Name: name, Owner: store.NewOwner("rival"), TTL: ttl}
		_, err := c.db.Acquire(ctx, claim)
		for n := 0; n < 10 && errors.Is(err, store.ErrUnavailable); n++ { // A failover closes the pooled connections.
			_, err = c.db.Acquire(ctx, claim)
		}
		if err != nil {
			assert.ErrorIs(c, err, store.ErrHeld)
			continue
		}
		c.contended.Store(true)
		c.note("a rival has acquired %q", name)
		assert.Empty(c, c.liveHolders(), "one holder: a rival has acquired %q", name)
		_, err = c.db.Release(ctx, []store.Claim{claim})
		assert.NoError(c, err)
	}
}

// intrude is like contend, but the rival also tries to adopt the handle that the call uses.
func (c *trial) intrude() {
	if c.contend(); c.expires.IsZero() {
		return
	}
	if g, err := c.others.Adopt(c.t.Context(), c.handle, mutex.WithWait(0)); err == nil {
		c.adopted.Store(true)
		c.note("a rival has adopted the handle")
		c.enter("a rival", func() bool { return g.Err() == nil })
		assert.NoError(c, g.Unlock())
	}
}

// checkResult compares what every way reports with what has happened.
func (c *trial) checkResult(err error) {
	stopped := !c.stopped.IsZero()
	if c.cutOff && !stopped {
		assert.ErrorIs(c, err, mutex.ErrLost, "true result: the work was cut off")
	}
	if err == nil {
		assert.Equal(c, !c.way.noWork, c.worked, "true result: whether the work has run")
		return
	}
	retries := !c.way.oneAttempt || c.worked
	losesWork := c.worked && (c.fault.harm == mayLose || c.way.overtaken)
	classes := 0
	for class, possible := range map[error]bool{
		mutex.ErrHeld:          c.contended.Load(),
		mutex.ErrLost:          c.adopted.Load() || c.way.ended || losesWork,
		mutex.ErrUnavailable:   c.hit.Load() && (c.fault.harm != harmless || !retries) || !c.db.simulated(),
		mutex.ErrInvalid:       false,
		mutex.ErrMisconfigured: false,
	} {
		if errors.Is(err, class) {
			classes++
			assert.True(c, possible, "true result: nothing that has happened explains this error: %v", err)
		}
	}
	switch {
	case classes == 0 && stopped && (errors.Is(err, context.Canceled) || errors.Is(err, mutex.ErrClosed)):
	case classes == 0 && errors.Is(err, errStatement) && (stopped || c.failedOver.Load()):
	case classes == 2 && c.way.overtaken && c.failedOver.Load():
		assert.ErrorIs(c, err, mutex.ErrLost) // DoTx joins the loss with the failure of the transaction's connection.
	default:
		assert.Equal(c, 1, classes, "true result: the number of classes of this error: %v", err)
	}
}

// checkTimeLimits compares the time before and after the work with the limits in the manual. Only fake time is exact.
func (c *trial) checkTimeLimits() {
	if !c.db.simulated() {
		return
	}
	waitEnded := c.returned
	if c.worked {
		waitEnded = c.workBegan
		c.within(c.way.release, c.returned.Sub(c.workEnded), "the release")
	}
	c.within(c.way.limit, waitEnded.Sub(c.began), "the call")
	if !c.stopped.IsZero() {
		c.within(time.Second, c.returned.Sub(c.stopped), "stopping")
	}
}

func (c *trial) within(limit, took time.Duration, what string) {
	const grace = 25 * time.Millisecond // for which a canceled call waits for its store
	if c.db.simulated() && took > limit+grace {
		c.Errorf("timeout: %s took %v instead of at most %v", what, took, limit)
	}
}

// checkRows checks the no-orphan-row rule. Its only exception is the row of a delayed Acquire, for at most one TTL.
func (c *trial) checkRows() {
	names := c.claimedNames()
	for row, err := range c.db.List(c.t.Context(), "") {
		assert.NoError(c, err)
		ofThisTrial := strings.HasPrefix(row.Name, c.name) || slices.Contains(names, row.Name)
		excused := row.Owner == c.orphan && row.Left <= ttl
		if ofThisTrial && row.Left > 0 && !excused {
			c.Errorf("no row left behind: %s still holds %q for %v", row.Owner, row.Name, row.Left)
		}
	}

	if c.db.simulated() { // A waiter that gives up lets its row expire, and only fake time waits for that.
		assert.Empty(c, c.nextWaiters(), "no row left behind: somebody is still next in line")
	}
}

// checkNextWaiterDeleted checks that a grant has deleted its next-waiter row. That row would expire before checkRows
// could see it.
func (c *trial) checkNextWaiterDeleted() {
	for name, waiter := range c.nextWaiters() {
		holder, _ := c.db.Get(c.t.Context(), name)
		assert.NotEqual(c, holder.Owner, waiter.Owner, "no row left behind: the holder is still next in line")
	}
}

// nextWaiters returns the live next-waiter rows, which List hides.
func (c *trial) nextWaiters() map[string]store.Lease {
	rows, err := c.db.NextInLine(c.t.Context(), c.claimedNames())
	assert.NoError(c, err)
	return rows
}

func (c *trial) claimedNames() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.claimed))
}
