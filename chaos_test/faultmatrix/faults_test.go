package faultmatrix

import (
	"errors"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
)

// fault is a column of the suite. It has either strike or begin.
type fault struct {
	name    string
	harm    harm
	instant bool // it takes no time, so it also runs on the real databases

	strike func(*trial, *request) error // the route of one request
	begin  func(*trial)                 // an event before the call, or while a request is on its way
}

// harm is the worst that a fault may do to a call.
type harm int

const (
	harmless harm = iota // a call that retries must succeed
	mayFail              // the call may fail, but a held lock must survive
	mayLose              // a held lock may be lost
)

// The faults that do not apply to every way.
const (
	cancellation = "cancellation"
	closing      = "Close"
	openBreaker  = "open breaker"
)

const (
	beyondTimeout = 12 * time.Second
	beyondTTL     = ttl + 5*time.Second
)

var faults = []fault{
	{name: "lost request", instant: true, strike: func(_ *trial, r *request) error { return drop(r) }},
	{name: "lost request and a rival", harm: mayFail, instant: true, strike: func(c *trial, r *request) error {
		c.intrude()
		return drop(r)
	}},
	{name: "lost response", instant: true, strike: func(_ *trial, r *request) error {
		r.deliver()
		return drop(r)
	}},
	{name: "lost response and an outage", harm: mayLose, strike: func(c *trial, r *request) error {
		r.deliver()
		c.disturb(refuse, c.outlastTTL)
		return drop(r)
	}},
	{name: "late request", harm: mayFail, strike: func(_ *trial, r *request) error {
		time.Sleep(beyondTimeout)
		return healthy(r)
	}},
	{name: "late request after the call", instant: true, strike: func(c *trial, r *request) error {
		c.stray.Store(r)
		return drop(r)
	}},
	{name: "late request after an outage", harm: mayLose, strike: arriveAfterOutage},
	{name: "repeated request", instant: true, strike: func(c *trial, r *request) error {
		c.stray.Store(r)
		return healthy(r)
	}},
	{name: "stale reads", harm: mayFail, begin: func(c *trial) { c.stale.Store(true) }},
	{name: "short lag and a failover", harm: mayFail, begin: func(c *trial) { failOver(c, func() { time.Sleep(time.Second / 4) }) }},
	{name: "long lag and a failover", harm: mayLose, begin: func(c *trial) {
		if c.way.longRow { // The replica's copy of the row covers the renewals that it misses, so the holder may continue.
			failOver(c, func() { time.Sleep(beyondTTL) })
		} else {
			failOver(c, c.outlastTTL)
		}
	}},
	{name: cancellation, harm: mayFail, begin: func(c *trial) {
		c.mark(&c.stopped)
		c.cancel()
	}},
	{name: closing, harm: mayFail, begin: func(c *trial) {
		c.mark(&c.stopped)
		c.spawn(func() { assert.NoError(c, c.locks.Close(c.t.Context())) })
		<-c.locks.Done()
	}},
	{name: openBreaker, begin: tripBreaker},
	{name: "silent database", harm: mayLose, begin: func(c *trial) {
		c.disturb(func(r *request) error {
			<-c.healed
			return drop(r)
		}, c.outlastTTL)
	}},
}

// arriveAfterOutage executes a request at the end of an outage. A handoff arrives at the worst moment, which is after
// the cleanup of its new owner, but just before the release of its old one.
func arriveAfterOutage(c *trial, late *request) error {
	began := time.Now()
	isOldOwner := func(claim store.Claim) bool { return len(late.claims) > 0 && claim.Owner == late.claims[0].Predecessor }
	c.disturb(func(r *request) error {
		if time.Since(began) < beyondTimeout || slices.ContainsFunc(r.claims, isOldOwner) {
			return refuse(r)
		}
		return healthy(r)
	}, func() {
		time.Sleep(beyondTimeout + settleTime)
		c.replay(late)
	})
	return drop(late)
}

// failOver stops the replication while lag runs, and then promotes the replica, which loses the writes of that time.
func failOver(c *trial, lag func()) {
	g := c.db.group
	old := g.Primary()
	next := map[string]string{"a": "b", "b": "a"}[old]
	g.SetLag(next, time.Hour)
	c.disturb(healthy, func() {
		lag()
		assert.NoError(c, g.ForceFailover(next))
		g.SetLag(next, 0)
		assert.NoError(c, g.Rejoin(old))
		c.failedOver.Store(true)
		c.note("the group has failed over")
	})
}

// unreachable is the name of a lock whose acquisitions always fail.
const unreachable = "unreachable"

func tripBreaker(c *trial) {
	for range 100 {
		if _, err := c.locks.TryLock(c.ctx, unreachable); errors.Is(err, breaker.ErrOpen) {
			return
		}
		time.Sleep(60 * time.Millisecond)
	}
	c.Errorf("the circuit breaker has not opened")
}
