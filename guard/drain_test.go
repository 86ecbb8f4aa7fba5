package guard

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestDrain(t *testing.T) {
	bubble(t, "Drain begins in time even if the clocks jump over MaxHold", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) {
			s.TTL, s.Drain = time.Hour, 3*time.Second
			s.MaxHold = 30 * time.Minute
		})
		r.move(31*time.Minute, 0)
		require.ErrorContains(t, r.g.Err(), "WithMaxHold")
		synctest.Sleep(3*time.Second - 1)
		require.True(t, r.State().NeedsRenewal())
		synctest.Sleep(time.Nanosecond)
		require.False(t, r.State().NeedsRenewal(), "Drain is over")
	})

	for name, end := range map[string]func(*rig){
		"a loss":    func(r *rig) { r.lose(Gone) },
		"an Unlock": func(r *rig) { _ = r.g.Unlock() },
	} {
		bubble(t, name+" ends the draining", func(t *testing.T) {
			r := newRig(t, t.Context())
			r.Close()
			require.True(t, r.State().Draining)
			end(r)
			require.False(t, r.State().Draining)
		})
	}
}

func TestErrWhileDraining(t *testing.T) {
	bubble(t, "the text of the user's cause may call the guard", func(t *testing.T) {
		parent, cancel := context.WithCancelCause(t.Context())
		r := newRig(t, parent)
		cancel(nosyError{r.g})
		require.ErrorContains(t, r.g.Err(), "with 2.7s left")
	})

	bubble(t, "the loss of an outer lock does not change the error's class", func(t *testing.T) {
		outer := newRig(t, t.Context())
		inner := newRig(t, outer.g.Context())
		outer.lose(Taken)
		err := inner.g.Err()
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, store.ErrLost, "the inner lock is held")
		_, ok := errors.AsType[*LostError](err)
		require.False(t, ok)
		require.ErrorContains(t, err, "another client holds it")
		require.ErrorIs(t, context.Cause(inner.g.Context()), store.ErrLost)
		require.NoError(t, inner.g.Unlock())

		parent, cancel := context.WithCancelCause(t.Context())
		inner = newRig(t, parent)
		cancel(&store.UnavailableError{Op: "acquire", Err: context.Canceled})
		require.ErrorIs(t, inner.g.Err(), context.Canceled)
		require.Zero(t, classesOf(inner.g.Err()))

		outer = newRig(t, t.Context())
		inner = newRig(t, outer.g.Context())
		outer.Close()
		require.Equal(t, ErrClosed, outer.g.Err())
		require.ErrorIs(t, inner.g.Err(), context.Canceled, "the client of the inner lock is not closed")
		require.ErrorIs(t, inner.g.Err(), ErrClosed)
	})
}

func TestDrainAndMaxHoldEndOnTime(t *testing.T) {
	bubble(t, "the lock is renewed for Drain, but not longer", func(t *testing.T) {
		parent, cancel := context.WithCancel(t.Context())
		r := newRig(t, parent)
		time.Sleep(time.Second)
		cancel()
		synctest.Wait()
		var last time.Duration
		for r.at() < time.Minute {
			synctest.Wait() // wait for timers that fire at this moment
			if !r.State().NeedsRenewal() {
				break
			}
			r.renew(r.now())
			last = r.at()
			time.Sleep(500 * time.Millisecond)
		}
		require.Equal(t, 4*time.Second, r.at(), "Drain after the end of the parent")
		require.NotErrorIs(t, r.g.Err(), store.ErrLost)
		time.Sleep(last + trust - r.at())
		require.Equal(t, Abandoned, reasonOf(t, r.g.Err()))
		require.ErrorIs(t, context.Cause(r.g.Context()), context.Canceled)
	})

	bubble(t, "Err says how to limit only the wait", func(t *testing.T) {
		parent, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r := newRig(t, parent)
		require.Equal(t, time.Second, r.doneAt())
		require.ErrorContains(t, r.g.Err(), "WithWait")
		require.ErrorIs(t, r.g.Err(), context.DeadlineExceeded)
	})

	bubble(t, "MaxHold is on time after a suspend", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) { s.MaxHold = 2 * time.Second })
		r.move(time.Second, 0)
		require.Equal(t, time.Second, r.doneAt())
	})

	bubble(t, "MaxHold", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) { s.MaxHold = time.Second })
		require.Equal(t, time.Second, r.doneAt())
		require.ErrorContains(t, r.g.Err(), "WithMaxHold")
	})

	bubble(t, "after the end of renewals, the end of trust does not move", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.Abandon()
		require.NoError(t, r.g.Err())
		require.Equal(t, trust, r.doneAt())
		require.Equal(t, Abandoned, reasonOf(t, r.g.Err()))
	})
}
