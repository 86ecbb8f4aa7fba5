package scenario_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/dialect"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// fenceLog is a store that lists the rows that it has fenced.
type fenceLog struct {
	*memory.Store
	dialect.Private
	before func(name string) // may be nil
	fail   error             // if it is set, each fence returns it

	mu        sync.Mutex
	names     []string
	idleLimit time.Duration
}

func (f *fenceLog) Passes(store.Store) bool { return true }

func (f *fenceLog) Fence(ctx context.Context, tx any, grant store.Lease) error {
	if f.before != nil {
		f.before(grant.Name)
	}
	f.mu.Lock()
	f.names = append(f.names, grant.Name)
	f.idleLimit = dialect.NotesOf(ctx).IdleLimit
	f.mu.Unlock()

	if f.fail != nil {
		return f.fail
	}
	return f.Store.Fence(ctx, tx, grant)
}

// ownLifetime is a context of the application's own type. It has the values of one context, and ends with another.
type ownLifetime struct {
	context.Context
	life context.Context
}

func (c ownLifetime) Done() <-chan struct{} { return c.life.Done() }
func (c ownLifetime) Err() error            { return c.life.Err() }

// hiddenParent is a custom context whose parent cannot be found, because it embeds that parent under another name.
type hiddenParent struct{ parentContext }

type parentContext = context.Context

// holdThen holds a lock that was acquired by lock while fn runs.
func holdThen(lock func() (*Guard, error), fn func(context.Context) error) error {
	g, err := lock()
	if err != nil {
		return err
	}
	return g.Do(fn)
}

func TestDoTxCommitsOnlyUnderEveryRowOfAnOuterLock(t *testing.T) {
	type hold func(ctx context.Context, c *Client, fn func(context.Context) error) error
	handleOf := func(ctx context.Context, c *Client) Handle {
		g, _ := c.Lock(ctx, "m")
		h, _ := c.Detach(g, time.Minute)
		return h
	}
	for name, outer := range map[string]struct {
		row  string
		hold hold
	}{
		"Do": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error { return c.Do(ctx, "m", fn) }},
		"Once": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			_, err := c.Once(ctx, "m", time.Minute, fn)
			return err
		}},
		"a set": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return c.Any("set", "m").Do(ctx, fn)
		}},
		"a reader": {"m/reader 1", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return c.RWLock("m", 1).Read(ctx, fn)
		}},
		"a writer's slot": {"m/reader 2", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return c.RWLock("m", 3).Write(ctx, fn)
		}},
		"LockAll": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return underAll(ctx, c, fn)
		}},
		"a later name of a LockAll": {"z", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			all, _ := c.LockAll(ctx, []string{"a", "z"})
			defer all.Unlock()
			return all[0].Do(fn)
		}},
		"Adopt": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return holdThen(func() (*Guard, error) { return c.Adopt(ctx, handleOf(ctx, c)) }, fn)
		}},
		"Borrow": {"m", func(ctx context.Context, c *Client, fn func(context.Context) error) error {
			return holdThen(func() (*Guard, error) { return c.Borrow(ctx, handleOf(ctx, c)) }, fn)
		}},
	} {
		bubble(t, name, func(t *testing.T) {
			r, db := newRig(t), emptydb.Open(t)
			c := r.healthy(three())
			_ = outer.hold(t.Context(), c, func(ctx context.Context) error {
				require.NoError(t, c.DoTx(ctx, db.DB, "order", noChange))

				r.vanish(outer.row)
				err := c.DoTx(ctx, db.DB, "order", noChange)
				require.NoError(t, ctx.Err(), "the client does not know of the loss yet")
				require.ErrorIs(t, err, ErrLost)
				require.ErrorContains(t, err, outer.row)
				return nil
			})
			assert.EqualValues(t, 1, db.Commits.Load())

			_, found := r.row("order")
			assert.False(t, found)
			assert.NoError(t, c.DoTx(t.Context(), db.DB, "order", noChange))
		})
	}
}

func TestDoTxFencesTheLocksWhoseLossWouldCancelIt(t *testing.T) {
	// Each call gets the context of the lock "outer".
	type call struct {
		t     *testing.T
		ctx   context.Context
		c     *Client
		other *Client
		db    *sql.DB
	}
	order := func(x call, ctx context.Context, opts ...Option) error {
		return x.c.DoTx(ctx, x.db, "order", noChange, opts...)
	}
	timed := func(x call, ctx context.Context) context.Context {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		x.t.Cleanup(cancel)
		return ctx
	}

	for name, test := range map[string]struct {
		want []string
		run  func(x call) error
	}{
		"no outer lock": {[]string{"order"}, func(x call) error { return order(x, x.t.Context()) }},
		"a join":        {[]string{"outer"}, func(x call) error { return x.c.DoTx(x.ctx, x.db, "outer", noChange, WithJoin()) }},
		"a timeout":     {[]string{"order", "outer"}, func(x call) error { return order(x, timed(x, x.ctx)) }},
		"a parent":      {[]string{"order", "outer"}, func(x call) error { return order(x, x.t.Context(), WithParent(x.ctx)) }},
		"WithoutCancel": {[]string{"order"}, func(x call) error { return order(x, x.ctx, WithoutCancel()) }},
		"another parent": {[]string{"order"}, func(x call) error {
			return order(x, x.ctx, WithParent(x.t.Context()))
		}},
		"background work with a timeout": {[]string{"order"}, func(x call) error {
			return order(x, timed(x, context.WithoutCancel(x.ctx)))
		}},
		"a custom context that has outlived its lock": {[]string{"order"}, func(x call) error {
			outer, _ := FromContext(x.ctx, "outer")
			require.NoError(x.t, outer.Unlock())
			return order(x, ownLifetime{x.ctx, x.t.Context()})
		}},
		"a custom context that hides its parent": {[]string{"order", "outer"}, func(x call) error {
			return order(x, hiddenParent{timed(x, x.ctx)})
		}},
		"the lock of another client": {[]string{"order"}, func(x call) error { return x.other.DoTx(x.ctx, x.db, "order", noChange) }},
		"through the lock of another client": {[]string{"order", "outer"}, func(x call) error {
			return x.other.Do(x.ctx, "middle", func(ctx context.Context) error { return order(x, ctx) })
		}},
		"two levels": {[]string{"middle", "order", "outer"}, func(x call) error {
			return x.c.Do(x.ctx, "middle", func(ctx context.Context) error { return order(x, ctx) })
		}},
		"inside an independent lock": {[]string{"middle", "order"}, func(x call) error {
			return x.c.Do(x.ctx, "middle", func(ctx context.Context) error { return order(x, ctx) }, WithoutCancel())
		}},
		"a join of the outer lock from an inner one": {[]string{"middle", "outer"}, func(x call) error {
			return x.c.Do(x.ctx, "middle", func(ctx context.Context) error {
				return x.c.DoTx(ctx, x.db, "outer", noChange, WithJoin())
			})
		}},
		"a join that leaves the inner lock": {[]string{"outer"}, func(x call) error {
			return x.c.Do(x.ctx, "middle", func(ctx context.Context) error {
				return x.c.DoTx(ctx, x.db, "outer", noChange, WithJoin(), WithoutCancel())
			})
		}},
		"a join cannot leave the outer lock of its lock": {[]string{"middle", "outer"}, func(x call) error {
			return x.c.Do(x.ctx, "middle", func(ctx context.Context) error {
				return x.c.DoTx(ctx, x.db, "middle", noChange, WithJoin(), WithoutCancel())
			})
		}},
		"the widest lock comes first": {[]string{"x", "y", "outer"}, func(x call) error {
			all, _ := x.c.LockAll(x.ctx, []string{"x", "y"})
			defer all.Unlock()
			return all[1].DoTx(x.db, noChange)
		}},
		"a lock that is both joined and outer": {[]string{"x", "y", "outer"}, func(x call) error {
			all, _ := x.c.LockAll(x.ctx, []string{"outer", "x", "y"}, WithJoin())
			defer all.Unlock()
			return all[2].DoTx(x.db, noChange)
		}},
		"two wide locks are not interleaved": {[]string{"a", "m", "z", "b", "n", "y", "outer"}, func(x call) error {
			return underAll(x.ctx, x.c, func(ctx context.Context) error {
				all, _ := x.c.LockAll(ctx, []string{"b", "n", "y"})
				defer all.Unlock()
				return all[0].DoTx(x.db, noChange)
			})
		}},
		"Fence checks only its own guard": {[]string{"order"}, func(x call) error {
			g, _ := x.c.Lock(x.ctx, "order")
			defer g.Unlock()
			tx := emptydb.Begin(x.t)
			defer tx.Rollback()
			return g.Fence(x.ctx, tx)
		}},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			st := &fenceLog{Store: r.mem}
			c := r.on(st, three())
			outer := mustLock(t, c, "outer")
			defer outer.Unlock()

			require.NoError(t, test.run(call{t, outer.Context(), c, r.on(st, three()), emptydb.Open(t).DB}))
			assert.Equal(t, test.want, st.names)
		})
	}
}

func TestDoTxDoesNotCommitAfterTheOuterUnlock(t *testing.T) {
	for _, moment := range []string{"work", "order", "outer"} {
		bubble(t, "during "+moment, func(t *testing.T) {
			r, db := newRig(t), emptydb.Open(t)
			st := &fenceLog{Store: r.mem}
			c := r.on(st, three())
			outer := mustLock(t, c, "outer")
			st.before = func(name string) {
				if name == moment {
					require.NoError(t, outer.Unlock())
				}
			}

			err := c.DoTx(outer.Context(), db.DB, "order", func(context.Context, *sql.Tx) error {
				st.before("work")
				return nil
			})
			require.ErrorIs(t, err, context.Canceled)
			assert.Zero(t, db.Commits.Load())
		})
	}
}

func TestShortestTTLLimitsTheIdleTimeOfAFencedTransaction(t *testing.T) {
	for name, test := range map[string]struct{ outer, inner, want time.Duration }{
		"the outer lock": {time.Minute, time.Hour, time.Minute},
		"the inner lock": {time.Hour, time.Minute, time.Minute},
		"the minimum":    {3 * time.Second, time.Hour, 30 * time.Second},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			st := &fenceLog{Store: r.mem}
			c := r.on(st, Config{})
			outer := mustLock(t, c, "outer", WithTTL(test.outer))
			defer outer.Unlock()

			require.NoError(t, c.DoTx(outer.Context(), emptydb.Open(t).DB, "order", noChange, WithTTL(test.inner)))
			assert.Equal(t, test.want, st.idleLimit)
		})
	}
}

func TestOuterLockIsFencedUnlessTheClusterIsMultiPrimary(t *testing.T) {
	for name, test := range map[string]struct {
		multiPrimary bool
		want         []string
	}{
		"one primary":       {false, []string{"order", "outer"}},
		"several primaries": {true, []string{"order"}},
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			rules := dialect.Rules{MultiPrimary: func() bool { return test.multiPrimary }}
			st := &fenceLog{Store: r.mem, Private: dialect.Hide(rules)}
			c := r.on(st, three())
			outer := mustLock(t, c, "outer")
			defer outer.Unlock()

			require.NoError(t, c.DoTx(outer.Context(), emptydb.Open(t).DB, "order", noChange))
			assert.Equal(t, test.want, st.names)
		})
	}
}

// On SQL Server, few fences may wait on the server for an outer row, or they would starve its renewals.
func TestExclusiveFencesTakeTurnsAtAnOuterLock(t *testing.T) {
	for _, outerName := range []string{"a leader", "the leader"} { // before and after the inner names
		bubble(t, outerName, func(t *testing.T) {
			r, db := newRig(t), emptydb.Open(t)
			rules := dialect.Rules{FenceBlocksRenewal: true, FenceIsExclusive: func() bool { return true }}
			st := &fenceLog{Store: r.mem, Private: dialect.Hide(rules)}
			c := r.on(st, Config{})
			outer := mustLock(t, c, outerName)
			defer outer.Unlock()

			var atOuterRow inside
			st.before = func(name string) {
				if name == outerName {
					atOuterRow.enter(outer)
					defer atOuterRow.leave()
				}
				time.Sleep(3 * time.Second)
			}

			var workers sync.WaitGroup
			for i := range 8 {
				workers.Go(func() { assert.NoError(t, c.DoTx(outer.Context(), db.DB, nth(i), noChange)) })
			}
			workers.Wait()
			assert.LessOrEqual(t, atOuterRow.most, 2)
			assert.Equal(t, 8, atOuterRow.total)
		})
	}
}

// A row that is fenced blocks its renewals, so no row may be fenced during the wait for another lock's turn.
func TestExclusiveFenceWaitsForItsTurnBeforeItLocksARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), emptydb.Open(t)
		rules := dialect.Rules{FenceBlocksRenewal: true, FenceIsExclusive: func() bool { return true }}
		st := &fenceLog{Store: r.mem, Private: dialect.Hide(rules)}
		c := r.on(st, Config{})
		outer := mustLock(t, c, "the leader")
		defer outer.Unlock()

		var fencedAt sync.Map
		st.before = func(name string) {
			fencedAt.Store(name, time.Now())
			time.Sleep(time.Second)
		}

		var workers sync.WaitGroup
		for i := range 8 {
			workers.Go(func() {
				assert.NoError(t, c.DoTx(outer.Context(), db.DB, nth(i), noChange))
				began, _ := fencedAt.Load(nth(i))
				assert.Equal(t, 2*time.Second, time.Since(began.(time.Time)))
			})
		}
		workers.Wait()
	})
}

func TestDoTxOutlivesAnOuterRowThatItDoesNotDependOn(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *Client) (work context.Context, unneeded *Guard){
		"a later name of a LockAll": func(t *testing.T, c *Client) (context.Context, *Guard) {
			all := joinAll(t, c, t.Context(), "a", "z")
			return all[0].Context(), all[1]
		},
		"the lock of the caller of background work": func(t *testing.T, c *Client) (context.Context, *Guard) {
			g := mustLock(t, c, "z")
			return ownLifetime{g.Context(), t.Context()}, g
		},
	} {
		bubble(t, name, func(t *testing.T) {
			r, db := newRig(t), emptydb.Open(t)
			st := &fenceLog{Store: r.mem}
			c := r.on(st, three())
			work, unneeded := start(t, c)
			st.before = func(name string) {
				if name == unneeded.Name() {
					require.NoError(t, unneeded.Unlock())
				}
			}

			require.NoError(t, c.DoTx(work, db.DB, "order", noChange))
			assert.EqualValues(t, 1, db.Commits.Load())
		})
	}
}

// Any other error may have aborted the transaction, even if the work does not depend on the row.
func TestDoTxFailsIfTheFenceOfAnUnneededOuterRowFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), emptydb.Open(t)
		st := &fenceLog{Store: r.mem}
		c := r.on(st, three())
		outer := mustLock(t, c, "z")
		st.before = func(name string) {
			if name == "z" {
				require.NoError(t, outer.Unlock())
				st.fail = ErrUnavailable
			}
		}

		err := c.DoTx(ownLifetime{outer.Context(), t.Context()}, db.DB, "order", noChange)
		require.ErrorIs(t, err, ErrUnavailable)
		assert.Zero(t, db.Commits.Load())
	})
}

func TestDoTxDoesNotOutliveARowOfItsOwnLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), emptydb.Open(t)
		st := &fenceLog{Store: r.mem}
		all := joinAll(t, r.on(st, three()), t.Context(), "a", "z")
		st.before = func(name string) {
			if name == "z" {
				require.NoError(t, all[1].Unlock())
			}
		}

		require.ErrorIs(t, all[0].DoTx(db.DB, noChange), ErrLost)
		assert.Zero(t, db.Commits.Load())
	})
}

// The store's fence may report the missing row before it notices that its context is canceled.
func TestDoTxDoesNotOutliveAnOuterRowThatItDependsOn(t *testing.T) {
	for joins := range 3 {
		bubble(t, fmt.Sprint(joins, " joins in between"), func(t *testing.T) {
			r, db := newRig(t), emptydb.Open(t)
			st := &fenceLog{Store: r.mem}
			c := r.on(st, three())
			first := mustLock(t, c, "first")
			defer first.Unlock()
			outer, err := c.Lock(first.Context(), "outer")
			require.NoError(t, err)

			ctx := outer.Context()
			for range joins {
				joined := first.Join(ctx)
				defer joined.Unlock()
				ctx = joined.Context()
			}

			st.before = func(name string) {
				if name == "outer" {
					require.NoError(t, outer.Unlock())
					st.fail = ErrLost
				}
			}
			require.ErrorIs(t, c.DoTx(ctx, db.DB, "order", noChange), ErrLost)
			assert.Zero(t, db.Commits.Load())
		})
	}
}
