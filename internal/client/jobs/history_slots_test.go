package jobs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverviewAndRowsAgreeThatAJobIsPartlyPaused(t *testing.T) {
	for name, c := range map[string]struct {
		slots        int
		pauses       []int
		paused, open string
		all          bool
	}{
		"no slot":                   {slots: 2},
		"a plain job":               {slots: 0, pauses: []int{1}, all: true},
		"all slots":                 {slots: 2, pauses: []int{1, 2}, all: true},
		"the first slot":            {slots: 2, pauses: []int{1}, paused: "sync", open: "sync (2)"},
		"a slot that has never run": {slots: 2, pauses: []int{2}, paused: "sync (2)", open: "sync"},
		"all but one in the middle": {slots: 3, pauses: []int{1, 3}, paused: "sync", open: "sync (2)"},
		"slots in numerical order":  {slots: 10, pauses: []int{10, 2}, paused: "sync (2)", open: "sync"},
		"slots beyond those in use": {slots: 2, pauses: []int{12, 11, 10, 9, 8, 7, 6, 5, 4, 3}, paused: "sync (3)", open: "sync"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := storeWith(t, inSlot(1, c.slots, Succeeded, 0))
				operator := NewOperator(st, time.Second)
				for _, number := range c.pauses {
					pause := Pause{Name: "sync", Instance: "ops", For: time.Minute}
					_, err := operator.Pause(t.Context(), pause.OfSlot(number, c.slots), nil)
					require.NoError(t, err)
				}

				expect := func(paused, open string) Job {
					overview, err := ReadOverview(t.Context(), st, "", Limit{})
					require.NoError(t, err)
					require.Len(t, overview.Jobs, 1)
					job := overview.Jobs[0]
					assert.Equal(t, []any{paused, open, open != ""}, []any{job.SlotPause.Name, job.OpenSlot, job.PartlyPaused()})

					slots, err := operator.FindSlots(t.Context(), "sync")
					require.NoError(t, err)
					first, _ := st.Get(t.Context(), "sync") // a slot that is not paused has no row
					row, openSlot, partly := slots.PartlyPaused(first)
					assert.Equal(t, []any{paused, open, open != ""}, []any{row.Name, openSlot, partly})
					return job
				}
				assert.Equal(t, c.all, expect(c.paused, c.open).Paused())
				time.Sleep(time.Minute)
				assert.False(t, expect("", "").Paused())
			})
		})
	}
}
