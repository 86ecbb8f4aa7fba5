package scenario_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
)

func TestIsLockError(t *testing.T) {
	bubble(t, "errors of the lock", func(t *testing.T) {
		r := newRig(t)
		c := r.healthy(three())
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		holder := mustLock(t, c, "held", WithMaxHold(time.Second))
		defer holder.Unlock()
		<-holder.Context().Done()
		_, lockAll := c.LockAll(canceled, []string{"a", "b"})
		for name, err := range map[string]error{
			"held":                c.Do(t.Context(), "held", workFor(0), WithWait(0)),
			"canceled":            c.Do(canceled, "job", workFor(0)),
			"LockAll is canceled": lockAll,
			"a bad name":          c.Do(t.Context(), "", workFor(0)),
			"lost":                c.Do(t.Context(), "job", func(context.Context) error { r.vanish("job"); return nil }),
			"a commit in doubt":   c.DoTx(t.Context(), committingWith(t, io.ErrUnexpectedEOF), "job", noChange),
			"the maximum hold":    holder.Err(),
			"unlocked":            ErrUnlocked,
			"wrapped":             fmt.Errorf("pay: %w", ErrClosed),
		} {
			assert.True(t, IsLockError(err), name)
		}
	})
	bubble(t, "errors of the application", func(t *testing.T) {
		c := newRig(t).healthy(three())
		for name, err := range map[string]error{
			"nil":              nil,
			"its own":          c.Do(t.Context(), "job", func(context.Context) error { return errors.New("not found") }),
			"its own timeout":  c.Do(t.Context(), "job", func(context.Context) error { return context.DeadlineExceeded }),
			"no rows":          c.DoTx(t.Context(), committingWith(t, nil), "job", func(context.Context, *sql.Tx) error { return sql.ErrNoRows }),
			"a refused commit": c.DoTx(t.Context(), committingWith(t, sqlState("23503")), "job", noChange),
		} {
			assert.False(t, IsLockError(err), name)
		}
	})
}

func TestDoReturnsTheWorksErrorItself(t *testing.T) {
	bubble(t, "even if it wraps the error of a nested Lock", func(t *testing.T) {
		c := newRig(t).healthy(three())
		defer mustLock(t, c, "held").Unlock()
		var own error
		err := c.Do(t.Context(), "job", func(ctx context.Context) error {
			own = fmt.Errorf("book: %w", c.Do(ctx, "held", workFor(0), WithWait(0)))
			return own
		})
		require.Same(t, own, err)
	})
	bubble(t, "even if it is one of this package's errors", func(t *testing.T) {
		c := newRig(t).healthy(three())
		for _, own := range []error{ErrHeld, ErrUnavailable, ErrLost, ErrClosed, ErrOverloaded, &HeldError{}, fmt.Errorf("busy: %w", ErrHeld)} {
			fail := func(context.Context, *sql.Tx) error { return own }
			assert.Same(t, own, c.Do(t.Context(), "job", func(ctx context.Context) error { return fail(ctx, nil) }))
			assert.Same(t, own, c.DoTx(t.Context(), committingWith(t, nil), "job", fail))
		}
	})
}
