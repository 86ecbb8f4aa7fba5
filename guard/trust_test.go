package guard

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/store"
)

func TestTrust(t *testing.T) {
	bubble(t, "the context is canceled exactly when trust ends", func(t *testing.T) {
		r := newRig(t, t.Context())
		require.Equal(t, trust, r.doneAt())
		require.Equal(t, Unconfirmed, reasonOf(t, r.g.Err()))
		require.Equal(t, r.g.Err(), context.Cause(r.g.Context()))
		_, ok := r.g.Context().Deadline()
		require.False(t, ok, "the context has no Deadline, because renewals move the end of trust")
	})

	bubble(t, "trust counts from the request, not from the response", func(t *testing.T) {
		r := newRig(t, t.Context(), func(s *setup) { s.latency = 800 * time.Millisecond })
		require.Equal(t, 800*time.Millisecond, r.at())
		require.Equal(t, trust, r.doneAt())
	})

	bubble(t, "a success can extend trust, but not shorten it", func(t *testing.T) {
		r := newRig(t, t.Context())
		first := r.now()
		time.Sleep(time.Second)
		second := r.now()
		time.Sleep(time.Second)
		r.renew(second)
		r.renew(first)
		require.Equal(t, second.Add(trust), r.deadline())
		require.Equal(t, 1700*time.Millisecond, r.g.Remaining())
		require.Equal(t, time.Second+trust, r.doneAt())
	})

	bubble(t, "a timestamp that is zero or in the future does not extend trust", func(t *testing.T) {
		r := newRig(t, t.Context())
		time.Sleep(time.Second)
		r.Report(Timestamp{}, nil)
		r.renew(r.now().Add(time.Nanosecond))
		require.Equal(t, trust, r.doneAt())
	})
}

func TestTrustAcrossSuspendsAndClockSteps(t *testing.T) {
	bubble(t, "a suspend is noticed within a quarter of the margin", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.move(time.Minute, 0)
		require.Equal(t, 75*time.Millisecond, r.doneAt())
	})

	bubble(t, "a success that is processed after trust has ended has no effect", func(t *testing.T) {
		r := newRig(t, t.Context())
		time.Sleep(time.Second)
		sent := r.now()
		r.move(2*time.Second, 0) // trust ends, but the timer does not notice
		require.Positive(t, r.now().Until(sent.Add(trust)), "the success would have extended trust")
		r.renew(sent)
		require.NotNil(t, r.State().Loss)
		require.ErrorIs(t, r.g.Err(), store.ErrLost)
		require.Error(t, r.g.Context().Err())
	})

	bubble(t, "Err, Remaining and the context never disagree", func(t *testing.T) {
		r := newRig(t, t.Context())
		for range 10_000 {
			ended, err, left := r.g.Context().Err(), r.g.Err(), r.g.Remaining()
			if ended != nil {
				require.Error(t, err)
			}
			require.Equal(t, err != nil, r.g.Context().Err() != nil)
			require.Equal(t, err != nil, left == 0)
			time.Sleep(time.Millisecond)
		}
	})

	bubble(t, "suspension and clock steps", func(t *testing.T) {
		for name, tc := range map[string]struct {
			suspend, step time.Duration
			lost          bool
		}{
			"suspended":    {time.Minute, 0, true},
			"wall forward": {0, time.Hour, true},
			"wall back":    {0, -time.Hour, false},
		} {
			r := newRig(t, t.Context())
			r.move(tc.suspend, tc.step)
			r.check()
			require.Equal(t, tc.lost, r.g.Err() != nil, name)
			if tc.lost {
				require.Equal(t, Suspended, reasonOf(t, r.g.Err()), name)
				require.Zero(t, r.at(), name)
			} else {
				require.Equal(t, trust, r.doneAt(), "%s: the clock that cannot be set decides", name)
			}
		}
	})

	bubble(t, "a wall clock that runs a little fast does not count as suspension", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.move(0, 5*time.Millisecond)
		time.Sleep(trust - 5*time.Millisecond)
		r.check()
		require.Equal(t, Unconfirmed, reasonOf(t, r.g.Err()))
	})
}

func TestTrustInAFrozenProcess(t *testing.T) {
	bubble(t, "the process is stopped while it sets the timer", func(t *testing.T) {
		var stop atomic.Bool
		r := newRig(t, t.Context(), func(s *setup) {
			read := s.read
			s.read = func() clock.Instant {
				now := read()
				if stop.Swap(false) {
					time.Sleep(500 * time.Millisecond) // between the reading and the setting of the timer
				}
				return now
			}
		})
		time.Sleep(100 * time.Millisecond)
		stop.Store(true)
		r.check()
		require.Equal(t, trust, r.doneAt(), "the context is canceled when trust ends, not half a second later")
	})

	bubble(t, "Since is the end of trust, even if it is noticed late", func(t *testing.T) {
		r := newRig(t, t.Context())
		d := r.deadline().Time()
		r.move(time.Minute, 0)
		var lost *LostError
		require.ErrorAs(t, r.g.Err(), &lost)
		require.Equal(t, d, lost.Since)
		require.Equal(t, d.Add(-trust), lost.LastConfirmed)

		r = newRig(t, t.Context())
		time.Sleep(time.Second)
		r.lose(Gone)
		require.ErrorAs(t, r.g.Err(), &lost)
		require.Equal(t, r.now().Time(), lost.Since, "Since is when the store reported the loss")
	})
}

func TestCancellationIsNeverDelayed(t *testing.T) {
	bubble(t, "slow functions do not delay others that wait for the end of the context", func(t *testing.T) {
		r := newRig(t, t.Context())
		r.OnChange(func(before, after State) {
			if before.Loss != after.Loss {
				time.Sleep(time.Minute)
			}
		})
		context.AfterFunc(r.g.Context(), func() { time.Sleep(time.Minute) })
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { assert.Equal(t, trust, r.doneAt()) })
		}
		wg.Wait()
		time.Sleep(2 * time.Minute) // wait for the slow functions
	})

	bubble(t, "Unlock in a function that the end of the context starts", func(t *testing.T) {
		r := newRig(t, t.Context())
		result := make(chan error, 1)
		context.AfterFunc(r.g.Context(), func() { result <- r.g.Unlock() })
		for range 1000 {
			_ = r.g.Context()
		}
		require.ErrorIs(t, <-result, store.ErrLost)
		require.Equal(t, trust, r.at())
	})

	bubble(t, "concurrent events cause only one loss", func(t *testing.T) {
		for range 200 {
			r := newRig(t, t.Context())
			time.Sleep(trust - time.Nanosecond)
			var wg sync.WaitGroup
			for _, f := range []func(){
				r.check, r.check, func() { _ = r.g.Err() }, func() { r.lose(Taken) }, func() { r.renew(clock.Instant{}) },
				func() { _ = r.g.Unlock() }, func() { _ = r.g.Unlock() }, r.Close, func() { r.g.Remaining() }, r.Abandon,
			} {
				wg.Go(func() {
					time.Sleep(time.Nanosecond)
					f()
				})
			}
			wg.Wait()
			require.Equal(t, []string{"lost", "release"}, r.seen())
			require.Error(t, r.g.Err())
			require.Error(t, r.g.Context().Err())
		}
	})
}
