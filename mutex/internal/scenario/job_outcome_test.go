package scenario_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// recordsOfJob is the prefix of the records of the lock "job". The rest of a record's name is random, and can spell "job" too.
const recordsOfJob = store.Records + "job"

func isRecordOfJob(c store.Claim) bool { return c.Record && strings.HasPrefix(c.Name, recordsOfJob) }

func TestOnceTellsRunsFromOtherHolders(t *testing.T) {
	bubble(t, "a handle is no run, however long it lasts", func(t *testing.T) {
		c := newRig(t).client(three())
		reported := func() {
			_, err := c.Once(t.Context(), "a", time.Minute, works(0, nil))
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorContains(t, err, "belongs to a handle")
		}
		h := mustDetach(t, c, time.Hour)
		reported()
		time.Sleep(2 * time.Minute)
		reported()
		mustBorrow(t, c, h)
		reported()
	})
	bubble(t, "a run with a shorter hold whose record is on its way", func(t *testing.T) {
		r := newRig(t)
		mustLock(t, r.on(r.failing(1, isRecordOfJob, func(apply func()) error {
			time.Sleep(100 * time.Millisecond)
			apply()
			return nil
		}), three()), "job", WithMinHold(time.Minute))
		ran, err := r.healthy(three()).Once(t.Context(), "job", time.Hour, works(0, nil))
		require.NoError(t, err)
		assert.False(t, ran)
	})
}

func TestOutcomeOfARun(t *testing.T) {
	requireOutcome := func(t *testing.T, r *rig, want Outcome) {
		t.Helper()
		runs, err := r.healthy(three()).History(t.Context(), "job")
		require.NoError(t, err)
		require.Len(t, runs, 1)
		require.Equal(t, want, runs[0].Outcome)
	}
	bubble(t, "it does not queue behind a start that hangs", func(t *testing.T) {
		r := newRig(t)
		c := r.on(r.failing(1, isRecordOfJob, func(apply func()) error {
			time.Sleep(time.Minute)
			apply()
			return nil
		}), Config{})
		require.NoError(t, c.Do(t.Context(), "job", works(time.Second, nil), WithMinHold(time.Hour)))
		requireOutcome(t, r, Succeeded)
		time.Sleep(time.Minute)
		requireOutcome(t, r, Succeeded)
	})
	for _, other := range []string{"a", "z"} {
		bubble(t, "it shows a loss that the slower release of "+other+" finds", func(t *testing.T) {
			r := newRig(t)
			all, err := r.client(three()).LockAll(t.Context(), []string{"job", other}, WithHistory(time.Hour))
			require.NoError(t, err)
			_, err = r.mem.Release(t.Context(), []store.Claim{{Name: other, Owner: r.owner(other)}})
			require.NoError(t, err)
			r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: other, Delay: time.Millisecond})
			require.ErrorIs(t, all.Unlock(), ErrLost)
			requireOutcome(t, r, Lost)
		})
	}
	bubble(t, "no run waits for a wrapper that rejects it", func(t *testing.T) {
		r := newRig(t)
		c := r.detour(detour{acquire: func(c store.Claim) error {
			if c.Record {
				return errors.New("not a name of this service")
			}
			return nil
		}})
		for range 20 {
			require.NoError(t, c.Do(t.Context(), "job", works(0, nil), WithHistory(time.Hour)))
		}
		assert.Zero(t, r.at())
		require.ErrorContains(t, c.Close(t.Context()), "lacks the outcome of 20 run(s)")
	})
}
