package compat

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// TestRecordsAndPausesStayReadable opens rows in the first format of both.
func TestRecordsAndPausesStayReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sample struct {
			Rows    []store.Claim
			History []mutex.Run
		}
		require.NoError(t, json.Unmarshal(read(t, "testdata/jobs.json"), &sample))
		st := memory.New()
		for _, c := range sample.Rows {
			c.TTL, c.Record = 72*time.Hour, true
			_, err := st.Acquire(t.Context(), c)
			require.NoError(t, err)
		}
		require.Len(t, rowsOf(t, st), 1, "only the pause is a lock")
		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(t, err)
		runs, err := locks.History(t.Context(), "nightly")
		require.NoError(t, err)
		require.Equal(t, sample.History, runs)

		var held *mutex.HeldError
		_, err = locks.TryLock(t.Context(), "nightly")
		require.ErrorAs(t, err, &held)
		require.True(t, held.Paused())
		require.NoError(t, locks.Resume(t.Context(), "nightly"))
		_, err = locks.TryLock(t.Context(), "nightly")
		require.ErrorAs(t, err, &held)
		require.False(t, held.Paused())
		require.Equal(t, 10*time.Minute, held.Lease.Left, "the rest of the minimum hold")
		require.NoError(t, locks.Close(t.Context()))
	})
}

// jobSample is the content of a jobs.json.
type jobSample struct {
	Now     time.Time
	Rows    []jobRow
	History map[string][]mutex.Run
}

type jobRow struct{ Name, Owner, Metadata string }

// TestJobRowsOfEveryFormatStayReadable opens the rows that a release wrote for some runs and a pause, and compares the
// history with what that release reported at the same moment.
func TestJobRowsOfEveryFormatStayReadable(t *testing.T) {
	forEachFormat(t, "jobs.json", func(t *testing.T, file string) {
		synctest.Test(t, func(t *testing.T) {
			var sample jobSample
			require.NoError(t, json.Unmarshal(read(t, file), &sample))
			time.Sleep(time.Until(sample.Now))
			st := memory.New()
			for _, row := range sample.Rows {
				c := store.Claim{Name: row.Name, Owner: row.Owner, Metadata: row.Metadata, TTL: 72 * time.Hour, Record: true}
				_, err := st.Acquire(t.Context(), c)
				require.NoError(t, err)
			}
			locks := newClient(t, st)
			for name, want := range sample.History {
				runs, err := locks.History(t.Context(), name)
				require.NoError(t, err)

				// The samples list the runs of a second slot only under that slot's name.
				if secondSlot, ok := sample.History[name+" (2)"]; ok {
					require.ElementsMatch(t, slices.Concat(want, secondSlot), runs, name)
					continue
				}
				require.Equal(t, want, runs, name)
			}
			var held *mutex.HeldError
			_, err := locks.TryLock(t.Context(), "nightly")
			require.ErrorAs(t, err, &held)
			require.True(t, held.Paused())
		})
	})
}
