package guard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

var errDown = errors.New("connection refused")

func TestBadGrantIsLostFromTheStart(t *testing.T) {
	for want, grant := range map[string]Grant{
		"Sent is not set": {TTL: time.Hour},
		"TTL is 0s":       {Sent: Now()},
		"Margin -1s":      {Sent: Now(), TTL: time.Hour, Margin: -time.Second},
		"Margin 1h0m0s":   {Sent: Now(), TTL: time.Hour, Margin: time.Hour},
	} {
		g, _ := New(t.Context(), grant)
		require.Error(t, g.Context().Err())
		require.ErrorContains(t, g.Err(), want)
		require.ErrorIs(t, g.Unlock(), store.ErrLost)
	}
}

func TestReports(t *testing.T) {
	bubble(t, "a failure puts the lock at risk until the next success", func(t *testing.T) {
		r := newRig(t, t.Context())
		time.Sleep(time.Second)
		r.Report(Now(), errDown)
		require.Equal(t, State{RenewErr: errDown}, r.State())
		r.Report(Now(), nil)
		require.Equal(t, State{Renewals: 1}, r.State())
	})

	bubble(t, "a loss counts only the failures since the last success", func(t *testing.T) {
		r := newRig(t, t.Context())
		time.Sleep(time.Second)
		for _, err := range []error{errDown, nil, errDown, store.ErrLost} {
			r.Report(Now(), err)
		}
		loss := r.State().Loss
		require.NotNil(t, loss)
		require.Equal(t, 1, loss.Attempts)
	})

	bubble(t, "OnChange hears of failed work at once", func(t *testing.T) {
		r := newRig(t, t.Context())
		var seen error
		r.OnChange(func(_, after State) { seen = after.WorkErr })
		r.g.Fail(errDown)
		require.Equal(t, errDown, seen)
	})

	bubble(t, "ErrLost ends the context at once", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.Report(Now(), fmt.Errorf("%w: no such key", store.ErrLost))
		require.Equal(t, Gone, reasonOf(t, context.Cause(r.g.Context())))
		require.ErrorContains(t, r.g.Err(), "no such key")
	})

	bubble(t, "after Unlock they change nothing", func(t *testing.T) {
		r := newRig(t, t.Context())
		require.NoError(t, r.g.Unlock())
		time.Sleep(time.Second)
		for _, err := range []error{nil, errDown, store.ErrLost} {
			r.Report(Now(), err)
		}
		r.g.Fail(errDown)
		require.Equal(t, State{Unlocked: true, Released: true}, r.State())
	})

	bubble(t, "OnChange hears of a loss that came before it", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) { s.latency = trust })
		require.Error(t, r.g.Context().Err())
		require.Equal(t, []string{"lost"}, r.seen())
	})

	bubble(t, "Remaining changes no state", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.move(time.Minute, 0)
		require.Zero(t, r.g.Remaining())
		require.Empty(t, r.seen())
	})
}

func TestBadFunctions(t *testing.T) {
	bubble(t, "after a Release that panics, no Unlock reports success", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) { s.Release = func(context.Context) error { panic("bug") } })
		require.PanicsWithValue(t, "bug", func() { _ = r.g.Unlock() })
		require.ErrorIs(t, r.g.Unlock(), store.ErrUnclear)
	})

	bubble(t, "Do refuses a nil function, and unlocks", func(t *testing.T) {
		r := newRig(t, t.Context())
		require.ErrorIs(t, r.g.Do(nil), store.ErrInvalid)
		require.True(t, r.State().Released)
	})
}

func TestReleaseGetsALiveContextWithALimit(t *testing.T) {
	for ttl, limit := range map[time.Duration]time.Duration{time.Second: time.Second, 3 * time.Second: trust, time.Hour: 5 * time.Second} {
		bubble(t, ttl.String(), func(t *testing.T) {
			parent, cancel := context.WithCancel(t.Context())
			r := newRig(t, parent, func(s *setup) {
				s.TTL, s.Release = ttl, func(ctx context.Context) error { <-ctx.Done(); return errDown }
			})
			cancel()
			require.Equal(t, errDown, r.g.Unlock())
			require.Equal(t, limit, r.at())
		})
	}
}

// manualParent is an application's own context. The test decides when each of its watchers learns of a cancellation.
type manualParent struct {
	context.Context
	watchers []func()
	stopped  atomic.Int64
}

func (*manualParent) Value(any) any { return nil } // so that package context has to call AfterFunc

func (p *manualParent) AfterFunc(f func()) (stop func() bool) {
	p.watchers = append(p.watchers, f)
	return func() bool { return p.stopped.Add(1) > 0 }
}

func TestParent(t *testing.T) {
	bubble(t, "draining begins whichever watcher learns of the cancellation first", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		parent := &manualParent{Context: ctx}
		r := newRig(t, parent)
		cancel()
		for _, notify := range slices.Backward(parent.watchers) {
			notify()
			synctest.Wait()
		}
		require.True(t, r.State().Draining)
	})

	bubble(t, "an unlocked guard leaves no watcher and no timer", func(t *testing.T) {
		parent := &manualParent{Context: t.Context()}
		var readings atomic.Int64
		r := newRig(t, parent, func(s *setup) {
			read := s.read
			s.read = func() clock.Instant {
				readings.Add(1)
				return read()
			}
		})
		require.NoError(t, r.g.Unlock())
		require.EqualValues(t, len(parent.watchers), parent.stopped.Load())

		time.Sleep(time.Second) // The clock's own watch ends at its next tick.
		before := readings.Load()
		time.Sleep(time.Hour)
		require.Equal(t, before, readings.Load())
	})
}
