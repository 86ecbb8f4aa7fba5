package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// TestDo checks what Do returns.
func TestDo(t *testing.T) {
	errBiz := errors.New("business")
	lose := func(r *rig) {
		_, err := r.mem.Release(context.Background(), []store.Claim{{Name: "job", Owner: r.owner("job")}})
		require.NoError(r.t, err)
	}
	breakRelease := func(r *rig) { r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Fail: downError(errDown)}) }

	for _, tc := range []struct {
		name string
		work func(ctx context.Context, r *rig) error
		is   []error
		not  []error
	}{
		{name: "fine", work: func(context.Context, *rig) error { return nil }},
		{name: "success, release unconfirmed", work: func(_ context.Context, r *rig) error {
			breakRelease(r)
			return nil
		}},
		{name: "success, but lost before the end", work: func(ctx context.Context, r *rig) error {
			lose(r)
			<-ctx.Done()
			return nil
		}, is: []error{ErrLost}},
		{name: "success, but lost according to the release", work: func(_ context.Context, r *rig) error {
			lose(r)
			return nil
		}, is: []error{ErrLost}},
		{name: "failed", work: func(context.Context, *rig) error { return errBiz }, is: []error{errBiz}, not: []error{ErrUnavailable, ErrLost}},
		{name: "failed, and so did the release", work: func(_ context.Context, r *rig) error {
			breakRelease(r)
			return errBiz
		}, is: []error{errBiz, ErrUnavailable}, not: []error{ErrLost}},
		{name: "failed and lost", work: func(ctx context.Context, r *rig) error {
			lose(r)
			<-ctx.Done()
			return errBiz
		}, is: []error{errBiz, ErrLost}},
		{name: "lost, and stopped by the loss", work: func(ctx context.Context, r *rig) error {
			lose(r)
			<-ctx.Done()
			return fmt.Errorf("query: %w", ctx.Err())
		}, is: []error{ErrLost}, not: []error{context.Canceled}},
	} {
		bubble(t, tc.name, func(t *testing.T) {
			r := newRig(t)
			c := r.client(three())
			err := c.Do(t.Context(), "job", func(ctx context.Context) error { return tc.work(ctx, r) })
			if len(tc.is) == 0 {
				require.NoError(t, err)
			}
			for _, want := range tc.is {
				require.ErrorIs(t, err, want)
			}
			for _, not := range tc.not {
				require.NotErrorIs(t, err, not)
			}
		})
	}
}

func TestDoReleasesItsLockHoweverTheWorkEnds(t *testing.T) {
	bubble(t, "the context was canceled, and the work stopped within Drain", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, c.Do(ctx, "job", func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(2 * time.Second) // still protected, because Drain is one TTL
			return nil
		}))
	})

	bubble(t, "a panic continues, and the lock is released", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		require.PanicsWithValue(t, "boom", func() {
			_ = c.Do(t.Context(), "boom", func(context.Context) error { panic("boom") })
		})
		_, found := r.row("boom")
		require.False(t, found)
	})

	bubble(t, "Goexit releases the lock", func(t *testing.T) {
		r := newRig(t)
		c := r.client(three())
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = c.Do(context.Background(), "boom", func(context.Context) error { runtime.Goexit(); return nil })
		}()
		<-done
		_, found := r.row("boom")
		require.False(t, found)
	})
}

func TestDoFailsWithoutCallingTheWork(t *testing.T) {
	bubble(t, "the lock is held by another client", func(t *testing.T) {
		r := newRig(t)
		g := mustLock(t, r.client(three()), "job")
		defer g.Unlock()
		ran := false
		err := r.client(three()).Do(t.Context(), "job", func(context.Context) error { ran = true; return nil }, WithWait(0))
		require.ErrorIs(t, err, ErrHeld)
		require.False(t, ran)
	})

	bubble(t, "no function", func(t *testing.T) {
		require.ErrorIs(t, newRig(t).client(three()).Do(t.Context(), "job", nil), ErrInvalid)
	})
}

func TestDefault(t *testing.T) {
	bubble(t, "without a default client", func(t *testing.T) {
		SetDefault(nil)
		_, err := Lock(t.Context(), "job")
		require.ErrorIs(t, err, ErrNoDefault)
		require.ErrorIs(t, err, ErrMisconfigured)
		_, err = TryLock(t.Context(), "job")
		require.ErrorIs(t, err, ErrNoDefault)
		require.ErrorIs(t, Do(t.Context(), "job", func(context.Context) error { return nil }), ErrNoDefault)
	})
	bubble(t, "with one", func(t *testing.T) {
		r := newRig(t)
		SetDefault(r.client(three()))
		defer SetDefault(nil)
		require.NoError(t, Do(t.Context(), "job", func(ctx context.Context) error {
			g, ok := FromContext(ctx, "job")
			require.True(t, ok)
			require.NoError(t, g.Err())
			_, err := TryLock(t.Context(), "job")
			require.ErrorIs(t, err, ErrHeld)
			return nil
		}))
		g, err := Lock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, g.Unlock())
	})
}

func TestDoKeepsWhatTheWorkSays(t *testing.T) {
	lost := func(t *testing.T, work func(ctx context.Context) error) error {
		r := newRig(t)
		c := r.client(three())
		return c.Do(t.Context(), "job", func(ctx context.Context) error {
			r.outage(errors.New("down"))
			<-ctx.Done()
			return work(ctx)
		})
	}
	bubble(t, "fn's error is joined with the loss", func(t *testing.T) {
		disk := errors.New("half written")
		err := lost(t, func(ctx context.Context) error { return errors.Join(disk, context.Cause(ctx)) })
		require.ErrorIs(t, err, ErrLost)
		require.ErrorIs(t, err, disk)
	})
	bubble(t, "fn's error wraps the loss of another lock", func(t *testing.T) {
		err := lost(t, func(context.Context) error { return fmt.Errorf("row 17 of 30: %w", &LostError{Name: "other"}) })
		require.ErrorIs(t, err, ErrLost)
		require.ErrorContains(t, err, "row 17")
	})
	bubble(t, "fn's error is the loss itself", func(t *testing.T) {
		err := lost(t, context.Cause)
		own, ok := err.(*LostError) //nolint:errorlint // the error must not be wrapped
		require.True(t, ok, "%v", err)
		assert.Equal(t, "job", own.Name)
	})
}
