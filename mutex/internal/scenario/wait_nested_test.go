package scenario_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
)

func TestOnlyTheHolderOfARowIsNested(t *testing.T) {
	briefly := WithWait(time.Second)
	borrowed := func(t *testing.T, c *Client) (Handle, *Guard) {
		h, err := c.Detach(mustLock(t, c, "job"), time.Hour)
		require.NoError(t, err)
		g, err := c.Borrow(t.Context(), h)
		require.NoError(t, err)
		t.Cleanup(func() { _ = g.Unlock() })
		return h, g
	}
	unlockedContext := func(t *testing.T, c *Client, name string) context.Context {
		g := mustLock(t, c, name)
		require.NoError(t, g.Unlock())
		return context.WithoutCancel(g.Context())
	}

	bubble(t, "Borrow under another lock", func(t *testing.T) {
		c := newRig(t).client(three())
		h, _ := borrowed(t, c)
		_, err := c.Borrow(mustLock(t, c, "other").Context(), h, briefly)
		assert.ErrorIs(t, err, ErrHeld)
	})

	bubble(t, "Borrow after the borrowed lock was lost", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		h, g := borrowed(t, c)
		r.outage(io.EOF)
		<-g.Context().Done()

		again, err := r.healthy(three()).Borrow(context.WithoutCancel(g.Context()), h, WithWait(time.Minute))
		require.NoError(t, err)
		assert.NoError(t, again.Unlock())
	})

	bubble(t, "Pause under another lock", func(t *testing.T) {
		c := newRig(t).client(three())
		job := mustLock(t, c, "job")
		time.AfterFunc(time.Second, func() { _ = job.Unlock() })
		assert.NoError(t, c.Pause(mustLock(t, c, "other").Context(), "job", time.Hour, ""))
	})

	bubble(t, "a reader after an Unlock", func(t *testing.T) {
		c := newRig(t).client(three())
		assert.NoError(t, c.RWLock("job", 1).Read(unlockedContext(t, c, "job"), context.Cause))
	})

	// Each caller gives up by itself, unless one of them holds all names of the set.
	for name, outer := range map[string]func(t *testing.T, c *Client, other string) context.Context{
		"another lock": func(t *testing.T, c *Client, other string) context.Context {
			return mustLock(t, c, other+"/outer").Context()
		},
		"an unlocked name": unlockedContext,
	} {
		bubble(t, "holders of a set that also carry "+name, func(t *testing.T) {
			c := newRig(t).client(three())
			set := c.Any("set", "a", "b")
			contexts := map[string]context.Context{"a": outer(t, c, "b"), "b": outer(t, c, "a")}

			var guards Guards
			for own, ctx := range contexts {
				g, err := c.Lock(ctx, own)
				require.NoError(t, err)
				guards = append(guards, g)
			}
			defer guards.Unlock()

			var callers sync.WaitGroup
			for _, g := range guards {
				callers.Go(func() { assert.ErrorIs(t, set.Do(g.Context(), context.Cause, briefly), ErrHeld) })
			}
			callers.Wait()
		})
	}
}
