package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
)

func TestTryLockNeverWaitsAsAStandby(t *testing.T) {
	bubble(t, "for a name or a set", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.client(three()), "job")
		c := r.client(three())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.TryLock(ctx, "job", WithStandby())
		require.ErrorIs(t, err, ErrHeld)
		_, err = c.Counted("job", 1).TryLock(ctx, WithStandby())
		require.ErrorIs(t, err, ErrHeld)
		require.Zero(t, r.at())
	})
}

func TestStandbyDoesNotRunATickAgain(t *testing.T) {
	bubble(t, "unless it asks to wait", func(t *testing.T) {
		r := newRig(t)
		run := func(more ...Option) error {
			return r.client(three()).Do(t.Context(), "job", workFor(0), append(more, WithMinHold(time.Minute), WithStandby())...)
		}
		require.NoError(t, run())
		require.ErrorIs(t, run(), ErrHeld)
		require.Zero(t, r.at())
		require.NoError(t, run(WithWait(time.Second)))
		require.GreaterOrEqual(t, r.at(), time.Minute)
	})
}
