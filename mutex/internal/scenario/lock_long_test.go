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
	"github.com/aaravsoft/leasehold/leader"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// checkedRenewals is a store that fails the test when it refuses a renewal. The hooks could not replace it, because they
// do not see the row of a tick.
type checkedRenewals struct {
	*memory.Store
	t *testing.T
}

func (s checkedRenewals) Passes(store.Store) bool { return true }

func (s checkedRenewals) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := s.Store.Renew(ctx, claims)
	assert.NoError(s.t, err)
	for i, result := range results {
		row, _ := s.Get(ctx, claims[i].Name)
		isRead := errors.Is(result.Err, ErrLost) && row.Owner != claims[i].Owner // the client reads with an unknown owner
		assert.True(s.t, result.Err == nil || isRead, "the renewal of %q has failed: %v", claims[i].Name, result.Err)
	}
	return results, err
}

type longWork = func(context.Context) error

// kindsOfLock run work under each kind of lock.
var kindsOfLock = map[string]func(t *testing.T, c *Client, work longWork) error{
	"a plain lock": func(t *testing.T, c *Client, work longWork) error {
		return c.Do(t.Context(), "job", work, WithMetadata("a note"))
	},
	"a joined lock": func(t *testing.T, c *Client, work longWork) error {
		return c.Do(t.Context(), "job", func(ctx context.Context) error { return c.Do(ctx, "job", work, WithJoin()) })
	},
	"LockAll": func(t *testing.T, c *Client, work longWork) error {
		all := joinNames(t.Context(), t, c, firstNames(3))
		return errors.Join(work(all.Context()), all.Unlock())
	},
	"a transaction": func(t *testing.T, c *Client, work longWork) error {
		return c.DoTx(t.Context(), emptydb.Open(t).DB, "job", func(ctx context.Context, _ *sql.Tx) error { return work(ctx) })
	},
	"a slot": func(t *testing.T, c *Client, work longWork) error {
		return c.Counted("job", 3).Do(t.Context(), work)
	},
	"a slot of a large semaphore": func(t *testing.T, c *Client, work longWork) error {
		return c.Counted("job", 100).Do(t.Context(), work, WithHistory(time.Hour))
	},
	"one of several names": func(t *testing.T, c *Client, work longWork) error {
		return c.Any("jobs", firstNames(3)...).Do(t.Context(), work)
	},
	"a reader": func(t *testing.T, c *Client, work longWork) error {
		return c.RWLock("job", 3).Read(t.Context(), work)
	},
	"a writer": func(t *testing.T, c *Client, work longWork) error {
		return c.RWLock("job", 3).Write(t.Context(), work)
	},
	"a leader": func(t *testing.T, c *Client, work longWork) error {
		ctx, resign := context.WithCancel(t.Context())
		defer resign()

		var workErr error
		err := leader.Run(ctx, c, "job", func(term context.Context) error {
			defer resign()
			workErr = work(term)
			return workErr
		})
		return errors.Join(err, workErr)
	},
	"an adopted handle": func(t *testing.T, c *Client, work longWork) error {
		g, err := c.Adopt(t.Context(), detachJob(t, c))
		require.NoError(t, err)
		return g.Do(work)
	},
	"a borrowed handle": func(t *testing.T, c *Client, work longWork) error {
		handle := detachJob(t, c)
		g, err := c.Borrow(t.Context(), handle)
		require.NoError(t, err)
		return errors.Join(g.Do(work), c.Release(t.Context(), handle))
	},
	"a hold that ends during the run": func(t *testing.T, c *Client, work longWork) error {
		_, err := c.Once(t.Context(), "job", 5*time.Second, work)
		return err
	},
	"a hold that outlasts the run": func(t *testing.T, c *Client, work longWork) error {
		_, err := c.Once(t.Context(), "job", time.Hour, work)
		return err
	},
	"a tick": func(t *testing.T, c *Client, work longWork) error {
		_, err := c.OncePerTick(t.Context(), "job", everyHour, work)
		return err
	},
	"a tick that ends during the run": func(t *testing.T, c *Client, work longWork) error {
		_, err := c.OncePerTick(t.Context(), "job", multiplesOf(2*time.Second), work)
		return err
	},
	"a yearly tick": func(t *testing.T, c *Client, work longWork) error {
		now := time.Now().UTC()
		yearly := scheduleFunc(func(t time.Time) time.Time {
			return time.Date(t.UTC().Year()+1, now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
		})
		_, err := c.OncePerTick(t.Context(), "job", yearly, work)
		return err
	},
	"a writer's tick": func(t *testing.T, c *Client, work longWork) error {
		return c.RWLock("job", 3).Write(t.Context(), work, WithSchedule(everyHour))
	},
}

func detachJob(t *testing.T, c *Client) Handle {
	handle, err := c.Detach(mustLock(t, c, "job"), time.Minute)
	require.NoError(t, err)
	return handle
}

func TestEveryKindOfLockStaysHealthyForThreeTTLs(t *testing.T) {
	for kind, hold := range kindsOfLock {
		bubble(t, kind, func(t *testing.T) {
			r := newRig(t)
			cfg := three()
			log, lines := logged()
			cfg.Logger = log
			c := r.on(checkedRenewals{r.mem, t}, cfg)

			var ran bool
			err := hold(t, c, func(ctx context.Context) error {
				for range 30 {
					time.Sleep(cfg.TTL / 10)
					health := c.Health(ctx)
					require.NoError(t, health.Store)
					require.Zero(t, health.AtRisk)
				}
				assert.WithinDuration(t, time.Now(), c.Health(ctx).LastRenewal, cfg.TTL/2)
				ran = true
				return ctx.Err()
			})
			require.NoError(t, err)
			assert.True(t, ran)

			require.NoError(t, c.Close(t.Context()))
			for _, line := range lines() {
				assert.NotRegexp(t, "level=(WARN|ERROR)", line)
			}
		})
	}
}

func TestLongRunOfATickLooksAlive(t *testing.T) {
	bubble(t, "another start skips it, even without a history", func(t *testing.T) {
		r := newRig(t)
		c, other := r.healthy(three()), r.healthy(three())
		_, err := c.OncePerTick(t.Context(), "job", everyHour, func(context.Context) error {
			time.Sleep(3 * three().TTL)
			assert.False(t, startHourly(t, other, WithHistory(0)))
			return errDown
		}, WithHistory(0), WithReopenOnFailure())
		require.ErrorIs(t, err, errDown)
		assert.True(t, startHourly(t, other), "the failure has reopened the tick")
	})
}
