package scenario_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	. "github.com/aaravsoft/leasehold/mutex"
)

// waysToSchedule start the hourly job "job" with every method that accepts a schedule.
var waysToSchedule = map[string]func(ctx context.Context, t *testing.T, c *Client, opts ...Option) error{
	"OncePerTick": func(ctx context.Context, _ *testing.T, c *Client, opts ...Option) error {
		_, err := c.OncePerTick(ctx, "job", everyHour, works(0, nil), opts...)
		return err
	},
	"Once": func(ctx context.Context, _ *testing.T, c *Client, opts ...Option) error {
		_, err := c.Once(ctx, "job", time.Minute, works(0, nil), append(opts, WithSchedule(everyHour))...)
		return err
	},
	"TryLock": func(ctx context.Context, t *testing.T, c *Client, opts ...Option) error {
		g, err := c.TryLock(ctx, "job", append(opts, WithSchedule(everyHour))...)
		assert.NoError(t, g.Unlock())
		return err
	},
	"Do": func(ctx context.Context, _ *testing.T, c *Client, opts ...Option) error {
		return c.Do(ctx, "job", works(0, nil), append(opts, WithSchedule(everyHour))...)
	},
	"DoTx on another pool": func(ctx context.Context, t *testing.T, c *Client, opts ...Option) error {
		return c.DoTx(ctx, emptydb.Open(t).DB, "job", noChange, append(opts, WithSchedule(everyHour))...)
	},
	"Write": func(ctx context.Context, _ *testing.T, c *Client, opts ...Option) error {
		return c.RWLock("job", 2).Write(ctx, works(0, nil), append(opts, WithSchedule(everyHour))...)
	},
}

func TestScheduleInsideDoTx(t *testing.T) {
	for way, start := range waysToSchedule {
		bubble(t, way+" is refused, and leaves its tick free", func(t *testing.T) {
			c, db := newRig(t).healthy(Config{}), emptydb.Open(t)
			err := c.DoTx(t.Context(), db.DB, "ledger", func(ctx context.Context, _ *sql.Tx) error {
				underJoin := func(ctx context.Context) error { return start(ctx, t, c) }
				assert.ErrorIs(t, c.Do(ctx, "ledger", underJoin, WithJoin()), ErrNested)

				ctx, cancel := context.WithTimeout(ctx, time.Hour)
				defer cancel()
				return start(ctx, t, c)
			})
			require.ErrorIs(t, err, ErrNested)
			assert.ErrorContains(t, err, "call DoTx inside the job")
			assert.Zero(t, db.Commits.Load())
			assert.Empty(t, history(t, c, "job"))
			assert.True(t, startHourly(t, c))
		})

		bubble(t, way+" runs if it is independent of the transaction", func(t *testing.T) {
			c, db := newRig(t).healthy(Config{}), emptydb.Open(t)
			err := c.DoTx(t.Context(), db.DB, "ledger", func(ctx context.Context, _ *sql.Tx) error {
				return start(ctx, t, c, WithParent(ctx))
			})
			require.NoError(t, err)
			assert.False(t, startHourly(t, c))
		})

		bubble(t, way+" runs under a lock without a transaction", func(t *testing.T) {
			c := newRig(t).healthy(Config{})
			require.NoError(t, c.Do(t.Context(), "leader", func(ctx context.Context) error { return start(ctx, t, c) }))
			assert.False(t, startHourly(t, c))
		})
	}
}
