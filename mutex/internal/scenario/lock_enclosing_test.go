package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"runtime"
	"strconv"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/link"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// In each case, the context of the transaction does not derive from that of the job.
func TestCommitInDoubtReachesTheLocksOfItsCaller(t *testing.T) {
	unrelated := WithParent(context.Background())
	for name, commit := range map[string]func(ctx context.Context, c *Client, db *sql.DB) error{
		"DoTx": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.DoTx(ctx, db, "account", noChange, unrelated)
		},
		"two levels down": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.Do(ctx, "batch", func(ctx context.Context) error { return c.DoTx(ctx, db, "account", noChange, unrelated) }, unrelated)
		},
		"a set": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.Counted("pool", 2).Do(ctx, func(ctx context.Context) error { return c.DoTx(ctx, db, "account", noChange) }, unrelated)
		},
		"LockAll": func(ctx context.Context, c *Client, db *sql.DB) error {
			return underAll(ctx, c, func(ctx context.Context) error { return c.DoTx(ctx, db, "a", noChange, WithJoin()) }, unrelated)
		},
		"a writer": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.RWLock("m", 2).Write(ctx, func(ctx context.Context) error { return c.DoTx(ctx, db, "m", noChange, WithJoin()) }, unrelated)
		},
		"joining a lock of the parent": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.Do(context.Background(), "account", func(account context.Context) error {
				return c.DoTx(ctx, db, "account", noChange, WithJoin(), WithParent(account))
			})
		},
		"Join with the context of another lock": func(ctx context.Context, c *Client, db *sql.DB) error {
			return c.Do(ctx, "account", func(ctx context.Context) error {
				account, _ := FromContext(ctx, "account")
				return c.Do(context.Background(), "other", func(other context.Context) error { return account.Join(other).DoTx(db, noChange) })
			})
		},
	} {
		for result, runsAgain := range map[error]bool{io.ErrUnexpectedEOF: false, sqlState("40001"): true} {
			bubble(t, name+", "+result.Error(), func(t *testing.T) {
				c, db := newRig(t).healthy(three()), committingWith(t, result)
				_, err := c.Once(t.Context(), "job", time.Minute, func(ctx context.Context) error {
					require.ErrorIs(t, commit(ctx, c, db), result)
					return errors.New("an error that says nothing about the commit")
				}, WithReopenOnFailure())
				require.Error(t, err)
				require.Equal(t, runsAgain, once(t, c))
			})
		}
	}
}

// joinAll takes the names under the outer context, in a way that only the lock itself can cancel.
func joinAll(t *testing.T, c *Client, outer context.Context, names ...string) Guards {
	t.Helper()
	all, err := c.LockAll(outer, names, WithJoin(), WithParent(context.WithoutCancel(outer)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = all.Unlock() })
	return all
}

func TestLockAllIsLostWithALockThatItHasJoined(t *testing.T) {
	for name, end := range map[string]func(r *rig, outer Guards){
		"the joined name is unlocked": func(_ *rig, outer Guards) { _ = outer[0].Unlock() },
		"the joined name is lost":     func(r *rig, outer Guards) { r.vanish("m"); <-outer.Context().Done() },
		"another outer name is lost":  func(r *rig, outer Guards) { r.vanish("z"); <-outer.Context().Done() },
	} {
		for _, depth := range []int{1, 2} {
			bubble(t, name+", depth "+strconv.Itoa(depth), func(t *testing.T) {
				r, db := newRig(t), emptydb.Open(t)
				c := r.healthy(three())
				outer := joinAll(t, c, t.Context(), "m", "z")
				inner := joinAll(t, c, outer.Context(), "b", "m")
				if depth == 2 {
					inner = joinAll(t, c, inner.Context(), "a", "b")
				}

				// The first name was taken before the joined one, so its context does not derive from the outer lock.
				err := inner[0].DoTx(db.DB, func(ctx context.Context, _ *sql.Tx) error {
					end(r, outer)
					assert.ErrorIs(t, context.Cause(ctx), ErrLost)
					assert.ErrorIs(t, inner[0].Fence(t.Context(), emptydb.Begin(t)), ErrLost)
					return nil
				})
				require.ErrorIs(t, err, ErrLost)
				require.Zero(t, db.Commits.Load())
			})
		}
	}
}

func TestLockAllOutlivesALockThatItNoLongerNeeds(t *testing.T) {
	bubble(t, "it has unlocked the joined name", func(t *testing.T) {
		c := newRig(t).healthy(three())
		outer := mustLock(t, c, "m")
		inner := joinAll(t, c, outer.Context(), "a", "m")
		require.NoError(t, inner[1].Unlock())
		require.NoError(t, outer.Unlock())
		require.NoError(t, inner[0].DoTx(emptydb.Open(t).DB, noChange))
	})
	bubble(t, "the outer call has unlocked another name", func(t *testing.T) {
		c := newRig(t).healthy(three())
		outer := joinAll(t, c, t.Context(), "m", "z")
		inner := joinAll(t, c, outer.Context(), "a", "m")
		require.NoError(t, outer[1].Unlock())
		require.NoError(t, inner[0].DoTx(emptydb.Open(t).DB, noChange))
	})
}

func TestHandOverHandLockingKeepsNoOldLocksAlive(t *testing.T) {
	c, err := New(memory.New(), Config{})
	require.NoError(t, err)
	g := mustLock(t, c, "0")
	first := weak.Make(link.Of(g).Shared())
	for i := range 100 {
		next, err := c.Lock(g.Context(), strconv.Itoa(i+1), WithParent(context.Background()))
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
		g = next
	}
	// The runtime removes a stopped timer, which refers to its lock, only some time later.
	require.Eventually(t, func() bool { runtime.GC(); return first.Value() == nil }, time.Minute, time.Millisecond)
	require.NoError(t, g.Unlock())
	require.NoError(t, c.Close(t.Context()))
}
