package scenario_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
)

type (
	absentKey struct{}
	layerKey  int
)

// countingContext counts the lookups that reach it.
type countingContext struct {
	context.Context
	lookups atomic.Int64
}

func (c *countingContext) Value(key any) any {
	c.lookups.Add(1)
	return c.Context.Value(key)
}

// waysToNest lock the names with WithJoin, and return the context for the next layer. root carries no lock.
var waysToNest = map[string]func(t *testing.T, c *Client, root, ctx context.Context, names []string) context.Context{
	"the context of all names": func(t *testing.T, c *Client, _, ctx context.Context, names []string) context.Context {
		return joinNames(ctx, t, c, names).Context()
	},
	"the context of the first name": func(t *testing.T, c *Client, _, ctx context.Context, names []string) context.Context {
		return joinNames(ctx, t, c, names)[0].Context()
	},
	"WithoutCancel": func(t *testing.T, c *Client, _, ctx context.Context, names []string) context.Context {
		return joinNames(ctx, t, c, names, WithoutCancel())[0].Context()
	},
	"a parent without locks": func(t *testing.T, c *Client, root, ctx context.Context, names []string) context.Context {
		return joinNames(ctx, t, c, names, WithParent(root)).Context()
	},
	"one name at a time": func(t *testing.T, c *Client, _, ctx context.Context, names []string) context.Context {
		return joinEach(ctx, t, c, names)
	},
}

func joinNames(ctx context.Context, t *testing.T, c *Client, names []string, opts ...Option) Guards {
	all, err := c.LockAll(ctx, names, append(opts, WithJoin())...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, all.Unlock()) })
	return all
}

func joinEach(ctx context.Context, t *testing.T, c *Client, names []string) context.Context {
	if len(names) == 0 {
		return ctx
	}

	g, err := c.Lock(ctx, names[0], WithJoin())
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, g.Unlock()) })
	return joinEach(g.Context(), t, c, names[1:])
}

func firstNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("name %04d", i))
	}
	return names
}

func TestNestedJoinsDoNotMultiplyLookups(t *testing.T) {
	const layers = 12
	sizes := map[string]func(layer int) int{
		"two names":               func(int) int { return 2 },
		"six names":               func(int) int { return 6 },
		"a new name in each call": func(layer int) int { return layer + 1 },
	}

	for way, nest := range waysToNest {
		for size, namesIn := range sizes {
			bubble(t, way+", "+size, func(t *testing.T) {
				c := newRig(t).healthy(Config{})
				root := &countingContext{Context: context.Background()}

				contexts := []context.Context{root}
				for layer := range layers {
					ctx := nest(t, c, root, contexts[layer], firstNames(namesIn(layer)))
					contexts = append(contexts, context.WithValue(ctx, layerKey(layer), true))
				}
				innermost := joinNames(contexts[layers], t, c, firstNames(2)).Context()

				root.lookups.Store(0)
				assert.Nil(t, innermost.Value(absentKey{}))
				want := 1
				if way == "a parent without locks" {
					want = layers // each call has named root again
				}
				assert.EqualValues(t, want, root.lookups.Load())

				// The transaction is the deepest user of the contexts, because it fences every outer lock.
				db := emptydb.Open(t)
				require.NoError(t, c.DoTx(innermost, db.DB, "order", func(context.Context, *sql.Tx) error { return nil }))
			})
		}
	}
}

func TestJoinHasTheValuesOfALockThatItsParentLacks(t *testing.T) {
	key := layerKey(0)
	lockWithValue := func(t *testing.T, c *Client, name string) context.Context {
		return joinEach(context.WithValue(context.Background(), key, "the lock's"), t, c, []string{name})
	}

	bubble(t, "the parent's value comes first", func(t *testing.T) {
		c := newRig(t).healthy(Config{})
		ctx := lockWithValue(t, c, "b")
		assert.Equal(t, "the lock's", joinNames(ctx, t, c, []string{"b"}, WithParent(context.Background())).Context().Value(key))

		parent := context.WithValue(context.Background(), key, "the parent's")
		assert.Equal(t, "the parent's", joinNames(ctx, t, c, []string{"b"}, WithParent(parent)).Context().Value(key))
	})

	bubble(t, "the parent carries another LockAll", func(t *testing.T) {
		c := newRig(t).healthy(Config{})
		ctx := joinNames(context.WithValue(context.Background(), key, "the lock's"), t, c, []string{"a", "b"}).Context()
		parent := joinNames(context.Background(), t, c, []string{"x", "y"}).Context()
		assert.Equal(t, "the lock's", joinNames(ctx, t, c, []string{"b"}, WithParent(parent)).Context().Value(key))
	})

	bubble(t, "the parent has joined another lock", func(t *testing.T) {
		c := newRig(t).healthy(Config{})
		ctx := lockWithValue(t, c, "b")
		parent := joinEach(context.Background(), t, c, []string{"x", "x"})
		assert.Equal(t, "the lock's", joinNames(ctx, t, c, []string{"b"}, WithParent(parent)).Context().Value(key))
	})

	bubble(t, "only a later name of a LockAll has the value", func(t *testing.T) {
		c := newRig(t).healthy(Config{})
		all := joinNames(lockWithValue(t, c, "b"), t, c, []string{"a", "b", "c"}, WithParent(context.Background()))
		require.Nil(t, all[0].Context().Value(key))

		for name, want := range map[string]any{"a": nil, "b": "the lock's", "c": "the lock's"} {
			assert.Equal(t, want, joinEach(all[0].Context(), t, c, []string{name}).Value(key), name)
		}
	})
}

func TestLaterNameJoinsALockThatOnlyTheParentCarries(t *testing.T) {
	bubble(t, "LockAll", func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(Config{})
		parent := joinEach(context.Background(), t, c, []string{"b"})
		owner := r.owner("b")

		all := joinNames(context.Background(), t, c, []string{"a", "b"}, WithParent(parent))
		assert.Equal(t, owner, all[1].Owner())
	})
}
