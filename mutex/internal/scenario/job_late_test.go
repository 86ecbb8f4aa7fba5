package scenario_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

var everyYear = scheduleFunc(func(t time.Time) time.Time { return time.Date(t.UTC().Year()+1, 1, 1, 0, 0, 0, 0, time.UTC) })

func TestLateStartIsRoutineOnlyIfItsTickHasSucceeded(t *testing.T) {
	const day = 24 * time.Hour
	start := func(t *testing.T, c *Client, result error, opts ...Option) (bool, error) {
		return c.OncePerTick(t.Context(), "job", everyYear, works(0, result), opts...)
	}
	assertReported := func(t *testing.T, c *Client) {
		t.Helper()
		ran, err := start(t, c, nil)
		assert.False(t, ran)
		assert.ErrorIs(t, err, ErrHeld)
		assert.ErrorContains(t, err, "too long ago")
	}

	bubble(t, "the history of a yearly job lasts from tick to tick", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		for _, at := range []time.Duration{0, store.MaxHold - time.Hour, store.MaxHold + time.Hour, 365 * day, 366 * day, 500 * day} {
			r.sleepUntil(at)
			ran, err := start(t, c, nil)
			require.NoError(t, err)
			assert.Equal(t, at == 0 || at == 366*day, ran, "after %v", at)
		}
		assert.Len(t, history(t, c, "job"), 2)

		_, err := c.TryLock(t.Context(), "job", WithSchedule(everyYear))
		assert.ErrorIs(t, err, ErrHeld)
		assert.ErrorContains(t, err, "because it has succeeded")
	})

	bubble(t, "a failure is reported, even after a run without a tick", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		_, err := start(t, c, errDown)
		require.ErrorIs(t, err, errDown)
		r.sleepUntil(store.MaxHold + time.Hour)
		assertReported(t, c)

		require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(day)))
		assertReported(t, c)
	})

	bubble(t, "the success of the previous tick does not count", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		r.sleepUntil(30 * day)
		_, err := start(t, c, nil, WithHistory(400*day))
		require.NoError(t, err)
		r.sleepUntil(410 * day)
		require.Len(t, history(t, c, "job"), 1)
		assertReported(t, c)
	})

	bubble(t, "a success that is unrecorded or cannot be read does not count", func(t *testing.T) {
		r := newRig(t)
		c := r.client(Config{})
		_, err := start(t, c, nil, WithHistory(0))
		require.NoError(t, err)
		r.sleepUntil(40 * day)
		assertReported(t, c)

		r.sleepUntil(366 * day)
		_, err = start(t, c, nil)
		require.NoError(t, err)
		r.sleepUntil(410 * day)
		unreadable := struct {
			store.Store
			store.Finisher
		}{r.mem, r.mem}
		assertReported(t, r.on(unreadable, Config{}))
	})

	const everyMinute = multiplesOf(time.Minute)
	for name, c := range map[string]struct {
		otherStart time.Duration
		routine    bool
	}{
		"that tick":     {time.Second, true},
		"the next tick": {time.Minute, false},
	} {
		bubble(t, "a start waits past its tick, while another one succeeds for "+name, func(t *testing.T) {
			r := newRig(t)
			r.outage(errDown) // the history can still be read
			other := r.healthy(Config{})
			time.AfterFunc(c.otherStart, func() {
				assert.NoError(t, other.Do(t.Context(), "job", works(0, nil), WithSchedule(everyMinute)))
			})

			ran, err := r.client(Config{}).OncePerTick(t.Context(), "job", everyMinute, works(0, nil), WithWait(time.Hour))
			assert.False(t, ran)
			assert.InDelta(t, 90, r.at().Seconds(), 5)
			if c.routine {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, "too long ago")
			}
		})
	}
}
