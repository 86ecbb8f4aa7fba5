package jobs

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

const year = 365 * 24 * time.Hour

// prunedHistory stores the runs of the job "sync", prunes their slots, and reads the history.
func prunedHistory(t *testing.T, runs ...Run) History {
	t.Helper()
	st := memory.New()
	for _, r := range runs {
		r.Owner = store.NewOwner("web")
		_, err := st.Acquire(t.Context(), r.claim(time.Hour))
		require.NoError(t, err)
		require.NoError(t, prune(t.Context(), st, r.Name, time.Hour))
	}

	history, err := ReadSlots(t.Context(), st, "sync")
	require.NoError(t, err)
	return history
}

// beganIn returns a run that began after the given time from now.
func beganIn(d time.Duration, r Run) Run {
	r.Began = time.Now().Add(d)
	return r
}

func TestClockSkewDoesNotMakeARunPostdated(t *testing.T) {
	assert.False(t, Run{Age: time.Hour}.Postdated())
	assert.False(t, Run{Age: -5 * time.Minute}.Postdated())
	assert.True(t, Run{Age: -5*time.Minute - time.Millisecond}.Postdated())
}

func TestPostdatedRunsDoNotDisplaceOthers(t *testing.T) {
	many := func(r Run) []Run { return slices.Repeat([]Run{r}, 3*Kept) }
	succeeded := inSlot(1, 2, Succeeded, time.Second)
	failed := inSlot(1, 2, Failed, time.Second)

	t.Run("both kinds are limited, and keep their last success", func(t *testing.T) {
		history := prunedHistory(t, slices.Concat(
			[]Run{beganIn(year, succeeded)}, many(beganIn(year+time.Hour, failed)),
			[]Run{beganIn(-2*time.Hour, succeeded)}, many(beganIn(-time.Hour, failed)),
		)...)
		assert.Len(t, history, 2*(Kept+1))
		assert.Len(t, history.Past(), Kept+1)

		success, _ := history.Success()
		assert.True(t, success.Postdated())
		_, found := history.Past().Success()
		assert.True(t, found)
	})

	t.Run("a long success outlasts the short runs of another slot", func(t *testing.T) {
		long := inSlot(2, 2, Succeeded, 4*time.Hour)
		runs := append(many(beganIn(-2*time.Hour, succeeded)), beganIn(-5*time.Hour, long), beganIn(year, succeeded))
		success, _ := prunedHistory(t, runs...).Past().Success()
		assert.Equal(t, long.Name, success.Name)
	})
}

func TestPausesAndRetriesSeeAPostdatedRun(t *testing.T) {
	at := time.Now().Truncate(time.Hour)
	tick := Tick{At: at, Next: at.Add(time.Hour)}
	run := beganIn(year, inSlot(2, 3, Succeeded, time.Second))
	run.Tick = at
	run.TTL = time.Minute

	history := prunedHistory(t, run)
	assert.Empty(t, history.Past())
	assert.Equal(t, 3, slotCount("sync", history), "a pause covers all slots")
	assert.True(t, tick.SucceededIn(history))
	assert.Equal(t, Succeeded, tick.DecidingRun(history).Outcome, "the tick is not retried")
}
