package compat

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// tickSample is the content of a ticks.json.
type tickSample struct {
	Now     time.Time
	Tick    time.Time // the tick that all jobs have taken
	Ticks   []jobRow
	Records []jobRow
	History map[string][]mutex.Run
}

// dailyFrom is a schedule that is due every day at the time of a tick.
type dailyFrom struct{ tick time.Time }

func (s dailyFrom) Next(t time.Time) time.Time {
	origin := s.tick.AddDate(0, 0, -100)
	return origin.Add(t.Sub(origin).Truncate(24*time.Hour) + 24*time.Hour)
}

// TestTicksOfEveryFormatStayTaken opens the rows that a release wrote for jobs with a schedule. If a later release looked
// for a tick under another name, it would run the tick again.
func TestTicksOfEveryFormatStayTaken(t *testing.T) {
	forEachFormat(t, "ticks.json", func(t *testing.T, file string) {
		synctest.Test(t, func(t *testing.T) {
			var sample tickSample
			require.NoError(t, json.Unmarshal(read(t, file), &sample))
			time.Sleep(time.Until(sample.Now))

			withTicks := storeWith(t, sample.Ticks)
			withRecords := storeWith(t, sample.Records)
			withBoth := storeWith(t, append(sample.Ticks, sample.Records...))
			require.Empty(t, rowsOf(t, withBoth), "no row is a lock")

			locks := newClient(t, withBoth)
			for name, want := range sample.History {
				ran, err := locks.OncePerTick(t.Context(), name, dailyFrom{sample.Tick}, func(context.Context) error {
					return errors.New("the tick has run twice")
				})
				require.NoError(t, err, name)
				require.False(t, ran, name)

				want[0].Tick = sample.Tick // Each job has one run, and the sample states their tick only once.
				runs, err := locks.History(t.Context(), name)
				require.NoError(t, err)
				require.Equal(t, want, runs, name)

				for _, st := range []*memory.Store{withTicks, withRecords} {
					last, _, err := jobs.LastTick(t.Context(), st, name)
					require.NoError(t, err)
					require.Equal(t, jobs.TakenTick{At: sample.Tick, Run: want[0].Owner}, last, name)
				}
			}
		})
	})
}

func storeWith(t *testing.T, rows []jobRow) *memory.Store {
	st := memory.New()
	for _, row := range rows {
		c := store.Claim{Name: row.Name, Owner: row.Owner, Metadata: row.Metadata, TTL: 48 * time.Hour, Record: true}
		_, err := st.Acquire(t.Context(), c)
		require.NoError(t, err)
	}
	return st
}
