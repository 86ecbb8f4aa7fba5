//go:build linux || darwin || windows

package job

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/crontab"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// scheduleAt gives the job a schedule. The fake clock begins at midnight.
func (r *rig) scheduleAt(text string) {
	schedule, err := crontab.Parse("CRON_TZ=UTC " + text)
	require.NoError(r.t, err)
	r.Schedule = schedule
	r.Wait = 0
	r.SkipsIfHeld = true
}

// opensAfter keeps the store from being opened for the given time.
func (r *rig) opensAfter(d time.Duration) {
	began, open := time.Now(), r.Open
	r.Open = func(ctx context.Context) (Store, error) {
		if time.Since(began) < d {
			return nil, &store.UnavailableError{Op: "test"}
		}
		return open(ctx)
	}
}

func (r *rig) tickIsTaken() bool {
	_, taken, err := jobs.LastTick(r.t.Context(), r.rows, r.Name)
	require.NoError(r.t, err)
	return taken
}

func TestTickWaitsForAStoreThatCannotBeOpened(t *testing.T) {
	withRig(t, "for half of the interval", func(t *testing.T, r *rig) {
		r.scheduleAt("*/4 * * * *")
		r.opensAfter(time.Hour)
		require.ErrorIs(t, r.runWith(&fakeProcess{}), store.ErrUnavailable)
		assert.InDelta(t, 120, r.took.Seconds(), 1)
	})

	withRig(t, "and then runs, even if it has to wait for its tick", func(t *testing.T, r *rig) {
		r.scheduleAt("*/4 * * * *")
		time.Sleep(3 * time.Minute)
		r.opensAfter(10 * time.Second)
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Equal(t, time.Minute, r.took)
		assert.True(t, r.tickIsTaken())
	})
}

func TestSignalEndsTheWaitForATick(t *testing.T) {
	withRig(t, "the tick stays free", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		time.Sleep(time.Hour - 30*time.Second)
		r.signalAfter(time.Second, syscall.SIGTERM)
		require.Equal(t, interrupted(syscall.SIGTERM), r.runWith(&fakeProcess{}))
		assert.Equal(t, time.Second, r.took)
		assert.False(t, r.tickIsTaken())
	})
}

func TestCommandThatMayHaveCompletedIsNotRetried(t *testing.T) {
	for name, test := range map[string]struct {
		stop func(*rig)
		err  error
	}{
		"its limit": {func(r *rig) { r.MaxHold = 14 * time.Second }, ErrMaxHold},
		"a break":   {func(r *rig) { time.AfterFunc(time.Second, r.breakLock) }, ErrLost},
	} {
		for _, code := range []int{0, 3} {
			withRig(t, fmt.Sprintf("exit code %d after %s", code, name), func(t *testing.T, r *rig) {
				r.scheduleAt("@hourly")
				r.Reopen = true
				test.stop(r)
				require.ErrorIs(t, r.runWith(&fakeProcess{runs: 15 * time.Second, deaf: true, code: code}), test.err)

				_, err := r.rows.Get(t.Context(), jobs.TickRow(r.Name, time.Now().Truncate(time.Hour)))
				if code == 0 {
					assert.NoError(t, err, "the tick stays taken")
				} else {
					assert.ErrorIs(t, err, store.ErrNotFound)
				}
			})
		}
	}
}

func TestOtherWorkDoesNotUseUpATick(t *testing.T) {
	withRig(t, "the skip is not routine", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		r.hold("web1/aaaaaaaaaaaaaaaa", time.Hour)

		var skip *SkipError
		require.ErrorAs(t, r.runWith(&fakeProcess{}), &skip)
		assert.Equal(t, jobs.SkipOtherWork, skip.Reason)
		assert.False(t, r.tickIsTaken())
	})
}

func TestOnlyAPastTimeIsRecordedAsAGivenTick(t *testing.T) {
	for text, recorded := range map[string]bool{
		"2020-01-01T03:00:00Z":      true,
		"2020-01-01T00:00:00+01:00": true,
		"":                          false,
		"yesterday":                 false,
		"9999-01-01T03:00:00Z":      false,
		"0000-01-01T00:00:00+01:00": false, // in UTC, JSON cannot encode its year
	} {
		tick := givenTick([]string{tickVar + "=" + text})
		if recorded {
			assert.Equal(t, text, tick.Format(time.RFC3339))
		} else {
			assert.Zero(t, tick, text)
		}
	}
}
