package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// This file makes each call of a guard in each state that a wrong order of calls can cause. The rules are:
//
//  1. Work never starts under an unlocked guard. Under a lost guard, only Do starts it, with a canceled context.
//  2. No call reports success without the lock.
//  3. No call hangs or panics.
//  4. The error matches what the godoc says.

// phase is what a guard's Err matches.
type phase int

const (
	live phase = iota
	draining
	lost
	unlocked
)

// cell is one call in one state. Its guard is for the name "job".
type cell struct {
	*rig
	locks *Client
	db    *emptydb.DB

	started, startedLive bool
}

func (c *cell) lock(ctx context.Context, opts ...Option) *Guard {
	g, err := c.locks.Lock(ctx, "job", opts...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = g.Unlock() })
	return g
}

func (c *cell) lockAll(ctx context.Context, opts ...Option) Guards {
	all, err := c.locks.LockAll(ctx, []string{"job", "other"}, opts...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = all.Unlock() })
	return all
}

// lose deletes a row, and returns when its holder has noticed.
func (c *cell) lose(name string) {
	_, err := c.mem.Release(c.t.Context(), []store.Claim{{Name: name, Owner: c.owner(name)}})
	require.NoError(c.t, err)
	time.Sleep(2 * three().Renew)
}

func (c *cell) work(ctx context.Context) error {
	c.started = true
	c.startedLive = ctx.Err() == nil
	return nil
}

func (c *cell) workTx(ctx context.Context, _ *sql.Tx) error { return c.work(ctx) }

// after is a state that a change brings a new guard into.
func after(change func(*cell, *Guard)) func(*cell, func(*Guard)) {
	return func(c *cell, call func(*Guard)) {
		g := c.lock(c.t.Context())
		change(c, g)
		call(g)
	}
}

// inDo is like after, but the change and the call are made in the guard's own Do.
func inDo(change func(*cell, *Guard)) func(*cell, func(*Guard)) {
	return func(c *cell, call func(*Guard)) {
		g := c.lock(c.t.Context())
		_ = g.Do(func(context.Context) error {
			change(c, g)
			call(g)
			return nil
		})
	}
}

// joined is like after, but the call gets a guard that had joined the lock before the change.
func joined(change func(*cell, *Guard)) func(*cell, func(*Guard)) {
	return func(c *cell, call func(*Guard)) {
		outer := c.lock(c.t.Context())
		g := c.lock(outer.Context(), WithJoin())
		change(c, outer)
		call(g)
	}
}

func keep(*cell, *Guard)        {}
func unlock(_ *cell, g *Guard)  { _ = g.Unlock() }
func loseJob(c *cell, _ *Guard) { c.lose("job") }

var guardStates = map[string]struct {
	phase phase
	enter func(c *cell, call func(*Guard))
}{
	"live":           {live, after(keep)},
	"unlocked":       {unlocked, after(unlock)},
	"lost":           {lost, after(loseJob)},
	"after Do":       {unlocked, after(func(_ *cell, g *Guard) { _ = g.Do(context.Cause) })},
	"after DoTx":     {unlocked, after(func(c *cell, g *Guard) { _ = g.DoTx(c.db.DB, c.workTx) })},
	"detached":       {unlocked, after(func(c *cell, g *Guard) { _, _ = c.locks.Detach(g, time.Hour) })},
	"lost, unlocked": {lost, after(func(c *cell, g *Guard) { loseJob(c, g); unlock(c, g) })},

	"in its Do":           {live, inDo(keep)},
	"in its Do, unlocked": {unlocked, inDo(unlock)},
	"in its Do, lost":     {lost, inDo(loseJob)},

	"joined":                 {live, joined(keep)},
	"joined, outer unlocked": {lost, joined(unlock)},
	"joined, outer lost":     {lost, joined(loseJob)},

	"canceled": {draining, func(c *cell, call func(*Guard)) {
		ctx, cancel := context.WithCancel(c.t.Context())
		g := c.lock(ctx)
		cancel()
		call(g)
	}},
	"LockAll": {live, func(c *cell, call func(*Guard)) { call(c.lockAll(c.t.Context())[0]) }},
	"LockAll, other name lost": {lost, func(c *cell, call func(*Guard)) {
		all := c.lockAll(c.t.Context())
		c.lose("other")
		call(all[0])
	}},
	"writer, slot lost": {lost, func(c *cell, call func(*Guard)) {
		_ = c.locks.RWLock("job", 1).Write(c.t.Context(), func(ctx context.Context) error {
			g, _ := FromContext(ctx, "job")
			c.lose("job/reader 1")
			call(g)
			return nil
		})
	}},
}

var errNoTimeLeft = errors.New("no time left")

// outcome is what a call does in one phase. A nil error stands for success.
type outcome struct {
	err    error
	starts bool
}

var (
	succeeds = outcome{}
	runs     = outcome{starts: true}
)

var guardCalls = map[string]struct {
	call func(*cell, *Guard) error
	in   [4]outcome // by phase: live, draining, lost, unlocked
}{
	"Do": {
		func(c *cell, g *Guard) error { return g.Do(c.work) },
		[...]outcome{runs, runs, {ErrLost, true}, {err: ErrUnlocked}},
	},
	"DoTx": {
		func(c *cell, g *Guard) error { return g.DoTx(c.db.DB, c.workTx) },
		[...]outcome{runs, {err: context.Canceled}, {err: ErrLost}, {err: ErrUnlocked}},
	},
	"Fence": {
		func(c *cell, g *Guard) error { return g.Fence(c.t.Context(), emptydb.Begin(c.t)) },
		[...]outcome{succeeds, succeeds, {err: errAny}, {err: ErrInvalid}},
	},
	"Err": {
		func(_ *cell, g *Guard) error { return g.Err() },
		[...]outcome{succeeds, {err: context.Canceled}, {err: ErrLost}, {err: ErrUnlocked}},
	},
	"Context": {
		func(_ *cell, g *Guard) error { return g.Context().Err() },
		[...]outcome{succeeds, {err: context.Canceled}, {err: context.Canceled}, {err: context.Canceled}},
	},
	"Remaining": {
		func(_ *cell, g *Guard) error {
			if g.Remaining() == 0 {
				return errNoTimeLeft
			}
			return nil
		},
		[...]outcome{succeeds, succeeds, {err: errNoTimeLeft}, {err: errNoTimeLeft}},
	},
	"Join": {
		func(c *cell, g *Guard) error { return g.Join(c.t.Context()).DoTx(c.db.DB, c.workTx) },
		[...]outcome{runs, {err: context.Canceled}, {err: ErrLost}, {err: ErrLost}},
	},
	"WithJoin": {
		func(c *cell, g *Guard) error { return c.locks.Do(g.Context(), "job", c.work, WithJoin()) },
		[...]outcome{runs, {err: context.Canceled}, {err: errAny}, {err: context.Canceled}},
	},
}

// errAny stands for an error whose class depends on how the lock has ended.
var errAny = errors.New("any error")

func TestEachCallInEachState(t *testing.T) {
	for stateName, state := range guardStates {
		for callName, call := range guardCalls {
			bubble(t, stateName+"/"+callName, func(t *testing.T) {
				c := &cell{rig: newRig(t), db: emptydb.Open(t)}
				c.locks = c.healthy(three())
				want := call.in[state.phase]
				if stateName == "in its Do, unlocked" && callName == "DoTx" {
					want.err = ErrLost // A nested call joins the lock, so for it an Unlock is a loss.
				}
				called := false

				state.enter(c, func(g *Guard) {
					called = true
					c.started = false
					commits := c.db.Commits.Load()
					began := time.Now()

					err := call.call(c, g)

					if errors.Is(want.err, errAny) {
						assert.Error(t, err)
					} else {
						assert.ErrorIs(t, err, want.err)
					}
					assert.Equal(t, want.starts, c.started, "the work has started")
					assert.False(t, c.started && c.startedLive != (state.phase == live), "the work's context is wrong")
					assert.False(t, err != nil && c.db.Commits.Load() > commits, "a failed call has committed")
					assert.Zero(t, time.Since(began))
				})
				require.True(t, called)
			})
		}
	}
}

func TestHolderDoesNotWaitForItsOwnRowAfterAnotherPartIsLost(t *testing.T) {
	for name, call := range map[string]func(context.Context, *cell) error{
		"Lock": func(ctx context.Context, c *cell) error { return c.locks.Do(ctx, "job", c.work, WithWait(time.Second)) },
		"Any": func(ctx context.Context, c *cell) error {
			return c.locks.Any("set", "job").Do(ctx, c.work, WithWait(time.Second))
		},
		"RWLock": func(ctx context.Context, c *cell) error {
			return c.locks.RWLock("job", 1).Read(ctx, c.work, WithWait(time.Second))
		},
	} {
		bubble(t, name, func(t *testing.T) {
			c := &cell{rig: newRig(t)}
			c.locks = c.healthy(three())
			all := c.lockAll(t.Context())
			c.lose("other")

			assert.ErrorIs(t, call(context.WithoutCancel(all.Context()), c), ErrNested)
		})
	}
}
