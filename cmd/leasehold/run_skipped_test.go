package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/job"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

func TestSkipIsSilentOnlyIfItIsRoutine(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	now := time.Now()
	held := &store.HeldError{Lease: store.Lease{
		Name: "report", Owner: owner, Acquired: now, Renewed: now, Expires: now.Add(time.Hour), Left: time.Hour,
	}}
	tick := jobs.Tick{At: time.Date(2027, time.January, 5, 3, 0, 0, 0, time.UTC)}
	taken := &jobs.TickTakenError{Tick: tick, Run: owner, Held: held}
	skip := func(reason jobs.Reason, err error) *job.SkipError {
		skip := &job.SkipError{Reason: reason, Held: held, Err: err}
		if errors.Is(err, taken) {
			skip.Tick = tick
			skip.TakenBy = owner
		}
		return skip
	}
	tooLate := &job.SkipError{Reason: jobs.SkipTooLate, Tick: tick, Err: &jobs.TickOverError{Tick: tick}}
	doneLongAgo := &job.SkipError{Reason: jobs.SkipTaken, Err: &jobs.TickOverError{Tick: tick, Succeeded: true}}
	recurring := job.Job{Name: "report", MinHold: time.Hour}
	repeating := job.Job{Name: "report", MinHold: time.Hour, Repeat: tick.At}
	waiting := job.Job{Name: "report", MinHold: time.Hour, Wait: time.Minute}

	for name, test := range map[string]struct {
		job     job.Job
		skip    *job.SkipError
		want    string
		serious bool // --quiet prints it too
	}{
		"a plain lock is held":       {job.Job{}, skip(jobs.SkipOtherWork, held), `^$`, false},
		"a run has the hold":         {recurring, skip(jobs.SkipTaken, held), `^$`, false},
		"a run has the tick":         {waiting, skip(jobs.SkipTaken, taken), `^$`, false},
		"the wait has ended":         {waiting, skip(jobs.SkipTaken, held), `: gave up after 1m: "report" is held`, false},
		"an operator has the name":   {recurring, skip(jobs.SkipOperator, held), `web1`, false},
		"the tick's run has crashed": {recurring, skip(jobs.SkipCrashed, taken), `web1 has taken the tick of 2027-01-05T03:00:00Z; its run.*add --repeat 2027-01-05T03:00:00Z`, true},
		"an earlier run still works": {recurring, skip(jobs.SkipOverdue, held), `web1.*; the previous run is still working`, true},
		"other work has the name":    {recurring, skip(jobs.SkipOtherWork, held), `may not run on any instance`, true},
		"a repetition meets a pause": {repeating, skip(jobs.SkipOperator, held), `give --wait enough time; .* how to free the name: leasehold show report\n`, true},
		"an old tick has succeeded":  {waiting, doneLongAgo, `^$`, false},
		"the tick is over":           {waiting, tooLate, `^leasehold: "report": the tick of 2027-01-05T03:00:00Z .*too long ago.*add --repeat 2027-01-05T03:00:00Z`, true},
	} {
		t.Run(name, func(t *testing.T) {
			said := func(level display.Level) string {
				var text strings.Builder
				a := &app{notices: display.NewNotices(&text)}
				a.newRoot() // defines the flags that a printed command repeats
				a.notices.Level = level
				a.tellSkipped(runOptions{Job: test.job}, test.skip)
				a.notices.Flush()
				return text.String()
			}

			assert.Regexp(t, test.want, said(display.Normal))
			assert.Equal(t, test.serious, said(display.Quiet) != "")
		})
	}
}
