package display

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

func TestRunsShowTicks(t *testing.T) {
	tick := time.Date(2027, 1, 5, 0, 0, 0, 0, time.FixedZone("", 3600))
	runs := []jobs.Run{
		{Owner: store.NewOwner("ada"), Began: tick, Took: time.Second, Outcome: jobs.Succeeded},
		{Owner: store.NewOwner("web1"), Began: tick, Tick: tick, Took: time.Second, Outcome: jobs.Failed, Code: 3},
		{Owner: store.NewOwner("web2"), Began: tick, Tick: tick.AddDate(0, 0, -1), Took: time.Second, Outcome: jobs.Succeeded},
	}
	table := func(runs []jobs.Run, width int) string { // the time of the beginning depends on this machine's zone
		return "\n" + strings.ReplaceAll(Runs(runs, width), Stamp(tick), "2027-01-04 23:00:00 +0000")
	}

	const wide = `
BEGAN                      BY    TOOK  OUTCOME               TICK
2027-01-04 23:00:00 +0000  ada   1s    succeeded
2027-01-04 23:00:00 +0000  web1  1s    failed (exit code 3)  2027-01-05T00:00:00+01:00
2027-01-04 23:00:00 +0000  web2  1s    succeeded             2027-01-04T00:00:00+01:00
`
	assert.Equal(t, wide, table(runs, 0))
	assert.Equal(t, wide, table(runs, 86))
	assert.Equal(t, `
BEGAN                      BY    TOOK  OUTCOME
2027-01-04 23:00:00 +0000  ada   1s    succeeded
2027-01-04 23:00:00 +0000  web1  1s    failed (tick 2027-01-05T00:00:00+01:00; exit
                                       code 3)
2027-01-04 23:00:00 +0000  web2  1s    succeeded (tick 2027-01-04T00:00:00+01:00)
`, table(runs, 85))
	assert.Equal(t, `
BEGAN                      BY   TOOK  OUTCOME
2027-01-04 23:00:00 +0000  ada  1s    succeeded
`, table(runs[:1], 0))

	assert.Equal(t, tick.UTC(), NewRunRow(runs[1]).Tick)
}

func TestOnlyARepetitionIsMarked(t *testing.T) {
	tick := time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)
	run := jobs.Run{Owner: store.NewOwner("web1"), Began: tick, Tick: tick, Took: time.Second, Outcome: jobs.Failed, Code: 3}
	outputs := func(origin jobs.Origin) (wide, narrow, asJSON string) {
		run.Origin = origin
		var encoded strings.Builder
		assert.NoError(t, JSON(&encoded, NewRunRow(run)))
		return Runs([]jobs.Run{run}, 0), Runs([]jobs.Run{run}, 90), encoded.String()
	}

	wide, narrow, asJSON := outputs(jobs.Repeated)
	assert.Contains(t, wide, "web1  1s    failed (repetition; exit code 3)  2027-01-05T00:00:00Z\n")
	assert.Contains(t, narrow, "web1  1s    failed (tick 2027-01-05T00:00:00Z; repetition;")
	assert.Contains(t, asJSON, `"repetition":true`)

	for _, origin := range []jobs.Origin{jobs.Regular, jobs.Manual} {
		wide, narrow, asJSON := outputs(origin)
		assert.NotContains(t, wide+narrow+asJSON, "repetition")
	}
}

func TestLastRunsSayThatAJobIsPartlyPaused(t *testing.T) {
	run := jobs.Run{Outcome: jobs.Succeeded}
	assert.Equal(t, `NAME    LAST SUCCESS  LAST RUN  OUTCOME
report  0s ago        0s ago    succeeded
sync    0s ago        0s ago    succeeded; partly paused
`, LastRuns([]jobs.Job{
		{Name: "report", History: jobs.History{run}, Current: run},
		{Name: "sync", History: jobs.History{run}, Current: run, OpenSlot: "sync (2)"},
	}, 0))
}
