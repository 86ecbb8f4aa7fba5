package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// joinCases are tests, by name, that begin with the client c holding the lock "job".
type joinCases map[string]func(t *testing.T, r *rig, c *Client, outer *Guard)

func (cases joinCases) run(t *testing.T) {
	for name, run := range cases {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.healthy(three())
			outer, err := c.Lock(t.Context(), "job")
			require.NoError(t, err)
			defer outer.Unlock()
			run(t, r, c, outer)
		})
	}
}

func TestJoinUsesOnlyALockThatTheContextCarries(t *testing.T) {
	joinCases{
		"no inner end releases the lock": func(t *testing.T, r *rig, c *Client, outer *Guard) {
			ctx, db, failed := outer.Context(), emptydb.Open(t), errors.New("failed")
			require.NoError(t, c.Do(ctx, "job", func(ctx context.Context) error { return c.Do(ctx, "job", workFor(0), WithJoin()) }, WithJoin()))
			require.Equal(t, failed, c.Do(ctx, "job", func(context.Context) error { return failed }, WithJoin()))
			require.Panics(t, func() { _ = c.Do(ctx, "job", func(context.Context) error { panic(failed) }, WithJoin()) })
			for range 2 {
				require.NoError(t, c.DoTx(ctx, db.DB, "job", noChange, WithJoin()))
			}
			require.EqualValues(t, 2, db.Commits.Load())

			inner, err := c.TryLock(ctx, "job", WithJoin())
			require.NoError(t, err)
			assert.Equal(t, outer.Token(), inner.Token())
			require.NoError(t, inner.Unlock())
			assert.Equal(t, ErrUnlocked, inner.Err())
			assert.Equal(t, ErrUnlocked, context.Cause(inner.Context()))

			require.NoError(t, outer.Err())
			require.Equal(t, outer.Owner(), r.owner("job"))
		},
		"without the option the error names it": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			_, err := c.Lock(outer.Context(), "job")
			require.ErrorIs(t, err, ErrNested)
			require.ErrorContains(t, err, "WithJoin")
		},
		"a lock that is not carried is acquired and released": func(t *testing.T, r *rig, c *Client, outer *Guard) {
			_, err := c.TryLock(t.Context(), "job", WithJoin())
			require.ErrorIs(t, err, ErrHeld)
			all, err := c.LockAll(outer.Context(), []string{"a", "job", "z"}, WithJoin())
			require.NoError(t, err)
			require.Len(t, r.rowNames(), 3)
			require.NoError(t, all.Unlock())
			require.Equal(t, []string{"job"}, r.rowNames())
		},
		"a LockAll that fails keeps the outer lock": func(t *testing.T, r *rig, c *Client, outer *Guard) {
			z, err := r.healthy(three()).Lock(t.Context(), "z")
			require.NoError(t, err)
			defer z.Unlock()
			_, err = c.LockAll(outer.Context(), []string{"job", "z"}, WithJoin(), WithWait(0))
			require.ErrorIs(t, err, ErrHeld)
			require.NoError(t, outer.Err())
		},
		"the same name in another store is another lock": func(t *testing.T, r *rig, _ *Client, outer *Guard) {
			g, err := r.on(memory.New(), three()).Lock(outer.Context(), "job", WithJoin())
			require.NoError(t, err)
			defer g.Unlock()
			require.NotEqual(t, outer.Owner(), g.Owner())
		},
	}.run(t)
}

func TestJoinedCallStopsWithItsLockOrItsCaller(t *testing.T) {
	type key struct{}
	joinCases{
		"a loss reaches a call that has used WithoutCancel": func(t *testing.T, r *rig, c *Client, outer *Guard) {
			db := emptydb.Open(t)
			err := c.DoTx(context.WithoutCancel(outer.Context()), db.DB, "job", func(ctx context.Context, _ *sql.Tx) error {
				r.mem.Step(time.Hour)
				<-ctx.Done()
				assert.ErrorIs(t, context.Cause(ctx), ErrLost)
				return nil
			}, WithJoin())
			require.ErrorIs(t, err, ErrLost)
			require.Zero(t, db.Commits.Load())
		},
		"the outer Unlock ends an inner call, as a loss": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			err := c.Do(context.WithoutCancel(outer.Context()), "job", func(ctx context.Context) error {
				require.NoError(t, outer.Unlock())
				require.Error(t, ctx.Err())
				return nil
			}, WithJoin())
			require.ErrorIs(t, err, ErrLost)
		},
		"the inner context has the caller's values and end": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			for _, want := range []error{context.Canceled, context.DeadlineExceeded} {
				ctx, cancel := context.WithTimeout(context.WithValue(outer.Context(), key{}, 1), time.Second)
				inner, err := c.Lock(ctx, "job", WithJoin())
				require.NoError(t, err)
				assert.Equal(t, 1, inner.Context().Value(key{}))
				if errors.Is(want, context.Canceled) {
					cancel()
				}
				<-inner.Context().Done()
				cancel()
				assert.Equal(t, want, inner.Context().Err())
				assert.ErrorIs(t, inner.Err(), want)
				require.NoError(t, inner.Unlock())
			}
			require.NoError(t, outer.Err())
		},
	}.run(t)
}

func TestJoinAndSets(t *testing.T) {
	joinCases{
		"a name that was taken from a set is joined": func(t *testing.T, r *rig, c *Client, _ *Guard) {
			tenant, err := c.Any("tenants", "a", "b").Lock(t.Context())
			require.NoError(t, err)
			defer tenant.Unlock()
			require.NoError(t, c.Do(tenant.Context(), tenant.Name(), workFor(0), WithJoin()))
			require.Equal(t, tenant.Owner(), r.owner(tenant.Name()))
		},
		"a set refuses the option": func(t *testing.T, _ *rig, c *Client, outer *Guard) {
			_, err := c.Counted("job", 2).Lock(outer.Context(), WithJoin())
			require.ErrorIs(t, err, ErrInvalid)
		},
	}.run(t)
}

// lateTimer is a context whose timer fires after its deadline, as each timer does a little.
type lateTimer struct {
	context.Context
	deadline time.Time
}

func (c lateTimer) Deadline() (time.Time, bool) { return c.deadline, true }

// If the joined call ended first, its caller would take the work for complete, and record a success.
func TestJoinedCallDoesNotReachADeadlineBeforeItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).healthy(three())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second+time.Millisecond)
		defer cancel()
		require.NoError(t, c.Do(lateTimer{ctx, time.Now().Add(time.Second)}, "job", func(outer context.Context) error {
			return c.Do(outer, "job", func(inner context.Context) error {
				<-inner.Done()
				assert.Equal(t, context.DeadlineExceeded, inner.Err())
				assert.Error(t, outer.Err())
				return nil
			}, WithJoin())
		}))
	})
}

func TestAJoinedGuardEndsBeforeCancelReturns(t *testing.T) {
	bubble(t, "Err", func(t *testing.T) {
		outer := mustLock(t, newRig(t).client(three()), "a")
		for range 100 {
			ctx, cancel := context.WithCancel(t.Context())
			g := outer.Join(ctx)
			cancel()
			require.ErrorIs(t, g.Err(), context.Canceled)
		}
		require.NoError(t, outer.Err())
	})
}
