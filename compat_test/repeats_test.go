package compat

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
)

// TestRepetitionsOfEveryFormatLeaveAFailureOpen opens the records of a tick that has failed, and of earlier ticks that were
// repeated afterward. If a later release took a repetition for a run on schedule, it would hide the failure.
func TestRepetitionsOfEveryFormatLeaveAFailureOpen(t *testing.T) {
	forEachFormat(t, "repeats.json", func(t *testing.T, file string) {
		synctest.Test(t, func(t *testing.T) {
			var sample struct {
				Now     time.Time
				Records []jobRow
			}
			require.NoError(t, json.Unmarshal(read(t, file), &sample))
			time.Sleep(time.Until(sample.Now))
			st := storeWith(t, sample.Records)

			history, err := jobs.Read(t.Context(), st, "report")
			require.NoError(t, err)
			require.Len(t, history, len(sample.Records))
			for _, run := range history {
				assert.Equal(t, run.Outcome == jobs.Succeeded, run.Origin != jobs.Regular, run.Tick)
			}

			failure, open := history.Failure()
			require.True(t, open)
			assert.Equal(t, "2027-01-08T03:00:00+01:00", jobs.TickTime(failure.Tick))

			tick, missed, err := newClient(t, st).MissedTick(t.Context(), "report", dailyFrom{failure.Tick}, time.Hour)
			require.NoError(t, err)
			assert.True(t, missed)
			assert.WithinDuration(t, failure.Tick, tick, 0)
		})
	})
}
