package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
)

// laterSlot returns the guard of "exports (2)", which is acquired with ctx. The first slot must be taken.
func laterSlot(ctx context.Context, t *testing.T, c *Client) *Guard {
	g, err := c.Counted("exports", 2).Lock(ctx)
	require.NoError(t, err)
	require.Equal(t, "exports (2)", g.Name())
	t.Cleanup(func() { _ = g.Unlock() })
	return g
}

func TestNameOfASemaphoreStandsForTheSlotThatIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, db := newRig(t), emptydb.Open(t)
		c := r.healthy(three())
		first := mustLock(t, r.healthy(three()), "exports")
		slot := laterSlot(t.Context(), t, c)
		ctx := slot.Context()

		found, _ := FromContext(ctx, "exports")
		assert.Same(t, slot, found)
		require.NoError(t, c.DoTx(ctx, db.DB, "exports", noChange, WithJoin(), WithWait(0)))
		all, err := c.LockAll(ctx, []string{"exports", "import (2)"}, WithJoin(), WithWait(0))
		require.NoError(t, err)
		require.NoError(t, all.Unlock())
		require.NoError(t, slot.Err())

		_, err = r.healthy(three()).TryLock(ctx, "exports", WithJoin())
		require.ErrorIs(t, err, ErrHeld, "another client does not join")
		_, err = c.LockAll(ctx, []string{"exports", "exports (2)"}, WithJoin(), WithWait(0))
		require.ErrorIs(t, err, ErrHeld, "a list of slots needs each of them")

		require.NoError(t, first.Unlock())
		r.vanish(slot.Name())
		require.ErrorIs(t, c.DoTx(ctx, db.DB, "exports", noChange, WithJoin()), ErrLost)
		<-ctx.Done()
		require.ErrorIs(t, c.DoTx(context.WithoutCancel(ctx), db.DB, "exports", noChange, WithJoin()), ErrLost)
		assert.EqualValues(t, 1, db.Commits.Load())
	})
}

func TestFirstSlotIsPreferredUntilItIsUnlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).healthy(three())
		first := mustLock(t, c, "exports")
		second := laterSlot(context.WithoutCancel(first.Context()), t, c)

		found, _ := FromContext(second.Context(), "exports")
		assert.Same(t, first, found)

		require.NoError(t, first.Unlock())
		found, _ = FromContext(second.Context(), "exports")
		assert.Same(t, second, found)
		found, _ = FromContext(first.Context(), "exports")
		assert.Same(t, first, found)
	})
}

func TestOnlyASemaphoreIsJoinedByItsName(t *testing.T) {
	type work = func(context.Context) error
	for name, under := range map[string]func(ctx context.Context, c *Client, fn work) error{
		"a reader":                       func(ctx context.Context, c *Client, fn work) error { return c.RWLock("m", 2).Read(ctx, fn) },
		"Any":                            func(ctx context.Context, c *Client, fn work) error { return c.Any("m", "m (2)", "m (3)").Do(ctx, fn) },
		"a lock with the name of a slot": func(ctx context.Context, c *Client, fn work) error { return c.Do(ctx, "m (2)", fn) },
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.healthy(three())
			require.NoError(t, under(t.Context(), c, func(ctx context.Context) error {
				defer mustLock(t, r.healthy(three()), "m").Unlock()
				for _, name := range []string{"m", ""} {
					_, found := FromContext(ctx, name)
					assert.False(t, found)
				}
				_, err := c.TryLock(ctx, "m", WithJoin())
				assert.ErrorIs(t, err, ErrHeld)
				return nil
			}))
		})
	}
}
