package faultmatrix

import (
	"errors"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

const (
	detachFor   = time.Hour
	handleLimit = unlockLimit + tryLimit + answered // the retries of an Unlock, and the wait for the replicas
	adoptLimit  = waitLimit + answered

	answered = 20 * 2 * latency // Requests that get a response do not count toward the limit of a call with a handle.
)

var handleWays = []way{
	{
		name: "Detach", limit: handleLimit, noWork: true, prepare: lock, call: detach, verify: verifyDetach,
		except: map[string]string{cancellation: "Detach takes no context"},
	},
	{name: "Extend", limit: handleLimit, noWork: true, prepare: receiveHandle, call: extend, verify: verifyExtend},
	// After a lost response, Release cannot tell its own deletion from an adoption that has ended.
	{name: "Release", limit: handleLimit, noWork: true, oneAttempt: true, prepare: receiveHandle, call: release, verify: verifyRelease},
	{name: "Adopt", limit: adoptLimit, release: unlockLimit, prepare: receiveHandle, call: adopt, verify: verifyAdopt},
	{name: "Borrow", limit: adoptLimit, release: unlockLimit, prepare: receiveHandle, call: borrow, verify: verifyBorrow},
	{name: "Release while borrowed", limit: handleLimit, noWork: true, oneAttempt: true, fakeTimeOnly: true, prepare: lend, call: release, verify: verifyRelease},
	{name: "Borrow while borrowed", limit: adoptLimit, release: unlockLimit, fakeTimeOnly: true, prepare: lend, call: borrow, verify: verifyBorrow},

	// These ways need a witness row.
	{
		name:    "Extend after the end",
		limit:   handleLimit,
		noWork:  true,
		ended:   true,
		prepare: endHandle,
		call:    extend,
		verify:  verifyEnded,
	},
	{
		name:       "Release on a former primary",
		limit:      handleLimit,
		noWork:     true,
		oneAttempt: true,
		prepare:    misroute,
		call:       release,
		verify:     verifyRelease,
	},
}

func lock(c *trial) {
	g, err := c.locks.Lock(c.ctx, c.name)
	require.NoError(c.t, err)
	c.guard = g
	c.enter(subject, func() bool { return g.Context().Err() == nil })
}

// receiveHandle lets another process detach the lock.
func receiveHandle(c *trial) {
	g, err := c.others.Lock(c.ctx, c.name)
	require.NoError(c.t, err)
	c.handle, err = c.others.Detach(g, detachFor)
	require.NoError(c.t, err)
	row, err := c.db.Get(c.ctx, c.name)
	require.NoError(c.t, err)
	c.expires = row.Expires
	c.db.elapse(time.Second)
}

func endHandle(c *trial) {
	receiveHandle(c)
	require.True(c.t, c.releaseHandle())
	c.db.elapse(time.Second) // The replicas get the release.
}

// misroute connects the client to a former primary, which has never seen the handle.
func misroute(c *trial) {
	receiveHandle(c)
	c.misrouted.Store(true)
}

// lend lets another process borrow the lock until shortly after the call has begun. It has held the lock for so long
// that a stale read shows it as expired.
func lend(c *trial) {
	receiveHandle(c)
	g, err := c.others.Borrow(c.t.Context(), c.handle)
	require.NoError(c.t, err)
	c.contended.Store(true)
	c.enter("the first borrower", func() bool { return g.Context().Err() == nil })
	time.Sleep(staleness + time.Second)
	c.spawn(func() {
		time.Sleep(10 * latency)
		c.contend()
		assert.NotErrorIs(c, g.Unlock(), mutex.ErrLost, "one holder: a healthy borrower has lost the lock")
	})
}

func detach(c *trial) (err error) {
	c.handle, err = c.locks.Detach(c.guard, detachFor)
	return err
}

func extend(c *trial) error  { return c.locks.Extend(c.ctx, c.handle) }
func release(c *trial) error { return c.locks.Release(c.ctx, c.handle) }
func adopt(c *trial) error   { return c.use(c.locks.Adopt(c.ctx, c.handle, patient)) }
func borrow(c *trial) error  { return c.use(c.locks.Borrow(c.ctx, c.handle, patient)) }

// releaseHandle reports whether the handle still held its lock.
func (c *trial) releaseHandle() bool {
	err := c.others.Release(c.t.Context(), c.handle)
	if err != nil {
		assert.ErrorIs(c, err, mutex.ErrLost, "no row left behind: the handle is blocked")
	}
	return !errors.Is(err, mutex.ErrLost)
}

func verifyDetach(c *trial, result error) {
	if result == nil {
		assert.True(c, c.releaseHandle(), "true result: the new handle holds the lock")
	}
}

func verifyExtend(c *trial, result error) {
	if result == nil && !c.adopted.Load() && c.db.simulated() {
		row, _ := c.db.Get(c.t.Context(), c.name)
		assert.Greater(c, row.Expires, c.expires, "true result: the lock lasts longer")
	}
	verifyBorrow(c, result)
}

func verifyEnded(c *trial, result error) {
	assert.Error(c, result, "true result: the handle had ended")
}

func verifyBorrow(c *trial, _ error) {
	assert.Equal(c, !c.adopted.Load(), c.releaseHandle(), "true result: the handle keeps its lock until it is adopted")
}

func verifyRelease(c *trial, result error) { verifyUsedUp(c, result == nil, result) }
func verifyAdopt(c *trial, result error)   { verifyUsedUp(c, c.worked, result) }

// verifyUsedUp checks a call that uses up the handle if it succeeds.
func verifyUsedUp(c *trial, succeeded bool, result error) {
	switch valid := c.releaseHandle(); {
	case succeeded:
		assert.False(c, c.adopted.Load(), "true result: the call and a rival have both used up the handle")
		if c.worked || !c.failedOver.Load() { // Like Unlock, Release does not wait for replicas, so a failover can undo it.
			assert.False(c, valid, "true result: the handle still works after it was used up")
		}
	case !errors.Is(result, mutex.ErrUnclear):
		assert.Equal(c, !c.adopted.Load(), valid, "true result: a call that has certainly failed leaves the handle alone")
	}
}
