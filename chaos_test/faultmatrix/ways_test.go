package faultmatrix

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/lease"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// way is a row of the suite.
type way struct {
	name string
	rows []string // the suffixes of the names that a holder has; nil means only the lock's own name

	prepare func(*trial)        // runs without faults; may be nil
	call    func(*trial) error  // acquires the lock, does the trial's work, and releases the lock
	verify  func(*trial, error) // checks what only this way promises, and frees a row that is meant to stay; may be nil

	limit   time.Duration // until the work begins or the call returns
	release time.Duration // from the end of the work until the call returns

	oneAttempt   bool              // a single failed request may fail the call
	noWork       bool              // the call gives no guard
	transacts    bool              // the work runs in a transaction
	overtaken    bool              // a rival gets the lock before the transaction commits
	ended        bool              // the handle has ended before the call
	longRow      bool              // the row of the grant outlasts the trial
	fakeTimeOnly bool              // prepare has to sleep
	except       map[string]string // why a fault does not apply
}

func (w way) names(lock string) (names []string) {
	if w.rows == nil {
		return []string{lock}
	}
	for _, suffix := range w.rows {
		names = append(names, lock+suffix)
	}
	return names
}

// The documented timeouts, for the default settings and a store with replicas.
const (
	wait        = 20 * time.Second
	waitLimit   = wait + time.Second
	tryLimit    = 16300 * time.Millisecond
	unlockLimit = 5 * time.Second
	recordLimit = 5 * time.Second // for the outcome of a job
	callLimit   = 9 * time.Second
	minHold     = 3 * time.Minute
)

var patient = mutex.WithWait(wait)

var ways = append([]way{
	{name: "Lock", limit: waitLimit, release: unlockLimit, call: lockAndWork},
	{name: "Lock while held", limit: waitLimit, release: unlockLimit, fakeTimeOnly: true, prepare: occupy, call: lockAndWork},
	{name: "TryLock", limit: tryLimit, release: unlockLimit, oneAttempt: true, call: func(c *trial) error {
		return c.use(c.locks.TryLock(c.ctx, c.name))
	}},
	{name: "DoTx", limit: waitLimit, release: unlockLimit, transacts: true, call: doTx, verify: verifyLedger},
	{
		name:      "DoTx overtaken",
		limit:     waitLimit,
		release:   unlockLimit,
		transacts: true,
		overtaken: true,
		call:      doTx,
		verify:    verifyFence,
	},
	{name: "Once", limit: minHold / 2, release: unlockLimit + recordLimit, longRow: true, verify: verifyMinHold, call: func(c *trial) error {
		ran, err := c.locks.Once(c.ctx, c.name, minHold, c.work)
		assert.Equal(c, c.worked, ran, "true result: whether the job has run")
		return err
	}},
	{name: "slot", limit: waitLimit, release: unlockLimit, call: func(c *trial) error {
		return c.use(c.locks.Counted(c.name, 1).Lock(c.ctx, patient))
	}},
	// A composite lock that fails releases the parts that it has.
	{name: "LockAll", rows: []string{"/a", "/b"}, limit: waitLimit + unlockLimit, release: unlockLimit, call: func(c *trial) error {
		all, err := c.locks.LockAll(c.ctx, c.way.names(c.name), patient)
		if err != nil {
			return err
		}
		err = c.work(all.Context())
		return cmp.Or(all.Unlock(), err)
	}},
	{name: "reader", rows: []string{"/reader 1"}, limit: waitLimit, release: unlockLimit, call: func(c *trial) error {
		return c.locks.RWLock(c.name, 1).Read(c.ctx, c.work, patient)
	}},
	{name: "writer", rows: []string{"", "/reader 1"}, limit: waitLimit + unlockLimit, release: unlockLimit, call: func(c *trial) error {
		return c.locks.RWLock(c.name, 1).Write(c.ctx, c.work, patient)
	}},
	// A candidate has no limit of its own, but must lead at most one attempt after the longest fault.
	{name: "leader", limit: beyondTTL + tryLimit, release: unlockLimit, call: leadOneTerm},
	{name: "lease", limit: tryLimit, release: callLimit, oneAttempt: true, call: renewByHand, except: map[string]string{
		closing:     "a Lease has no Close",
		openBreaker: "a Lease has no circuit breaker",
	}},
}, handleWays...)

// use works under a guard, and unlocks it.
func (c *trial) use(g *mutex.Guard, err error) error {
	if err != nil {
		return err
	}
	err = c.work(g.Context())
	return cmp.Or(g.Unlock(), err)
}

func lockAndWork(c *trial) error { return c.use(c.locks.Lock(c.ctx, c.name, patient)) }

// occupy lets another process hold the lock for long enough that the call gets in line.
func occupy(c *trial) {
	g, err := c.others.Lock(c.t.Context(), c.name)
	require.NoError(c.t, err)
	c.contended.Store(true)
	c.enter("the first holder", func() bool { return g.Context().Err() == nil })

	c.spawn(func() {
		time.Sleep(10 * latency)
		assert.NoError(c, g.Unlock())
	})
}

var errStatement = errors.New("the application's statement has failed")

func doTx(c *trial) error {
	return c.locks.DoTx(c.ctx, c.db.app, c.name, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO ledger (entry) VALUES (%d)", c.id)); err != nil {
			return errors.Join(errStatement, err)
		}
		err := c.work(ctx)
		if err == nil && c.way.overtaken {
			c.overtake()
		}
		c.checkpoint() // The fence and the commit use the application's connection, and not the link.
		c.mark(&c.workEnded)
		return err
	}, patient)
}

// overtake lets a rival have the lock without the holder noticing, as if the holder's process had been frozen.
func (c *trial) overtake() {
	ctx := c.t.Context()
	row, err := c.db.Get(ctx, c.name)
	require.NoError(c.t, err)
	_, err = c.db.Release(ctx, []store.Claim{{Name: row.Name, Owner: row.Owner}})
	require.NoError(c.t, err)

	c.locked(func() { delete(c.holders, subject) }) // From here on, only the fence protects the ledger.
	c.contend()
}

func verifyFence(c *trial, result error) {
	assert.Error(c, result, "one holder: the transaction has committed after a rival had the lock")
	verifyLedger(c, result)
}

func verifyLedger(c *trial, result error) {
	err := c.db.app.QueryRowContext(c.t.Context(), fmt.Sprintf("SELECT entry FROM ledger WHERE entry = %d", c.id)).Scan(new(int))
	switch {
	case result == nil && !c.failedOver.Load(): // Replicas protects the lock, but not the application's commits.
		assert.NoError(c, err, "true result: the transaction has committed")
	case result != nil && !errors.Is(result, mutex.ErrUnclear):
		assert.ErrorIs(c, err, sql.ErrNoRows, "true result: the transaction has been rolled back")
	}
}

// verifyMinHold checks that a job that has run cannot run again in the same tick.
func verifyMinHold(c *trial, _ error) {
	row, _ := c.db.Get(c.t.Context(), c.name)
	if c.worked && assert.Positive(c, row.Left, "true result: the name stays locked after a run") {
		_, err := c.db.Release(c.t.Context(), []store.Claim{{Name: row.Name, Owner: row.Owner}})
		assert.NoError(c, err)
	}
}

func leadOneTerm(c *trial) error {
	ctx, resign := context.WithCancel(c.ctx)
	defer resign()
	var ended error
	err := leader.Run(ctx, c.locks, c.name, func(term context.Context) error {
		defer resign()
		err := c.work(term)
		ended = context.Cause(term)
		return err
	})
	return cmp.Or(err, ended, c.ctx.Err())
}

// renewByHand uses package lease as its documentation says.
func renewByHand(c *trial) error {
	l, err := lease.New(c.store, c.name, "subject", ttl)
	require.NoError(c.t, err)
	releaseLater := func() { // A Lease does nothing in the background, so its user has to retry.
		c.spawn(func() {
			for errors.Is(l.TryRelease(c.ctx), store.ErrUnavailable) {
				c.db.elapse(time.Second)
			}
		})
	}
	if err := l.TryAcquire(c.ctx); err != nil {
		if errors.Is(err, store.ErrUnclear) {
			releaseLater()
		}
		return err
	}
	c.holding(func() bool { return l.Remaining() > 0 }, func() {
		for again := true; again; again = c.disturbance() != nil && l.Remaining() > 0 {
			if c.db.simulated() && !backoff.Sleep(c.ctx, renew/2) {
				return
			}
			sent := time.Now()
			err = l.TryRenew(c.ctx)
			c.within(tryLimit, time.Since(sent), "TryRenew")
		}
	})
	if c.cutOff {
		err = l.TryRenew(c.ctx)
	} else if errors.Is(err, store.ErrUnavailable) {
		err = nil
	}
	if released := l.TryRelease(c.ctx); !errors.Is(released, store.ErrUnavailable) {
		return cmp.Or(err, released)
	}
	releaseLater()
	return err
}
