//go:build linux || darwin || windows

package job

import (
	"context"
	"errors"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// recordByHand records a run without --schedule, --min-hold and --history, if its name belongs to a job. So when an
// operator runs a failed job manually, "leasehold check" stops alerting. recordByHand runs after the release, so that
// its query does not keep a plain lock held for longer.
//
// A run that does not wait for the lock is left out, because scripts use "run NAME --try -- true" to ask whether a name
// is free. Recording that as a success would hide a failure of the job.
func (c *command) recordByHand(end error, took time.Duration) {
	st, readable := store.As[jobs.Store](c.store)
	if !readable || c.Recurs() || c.History >= 0 || c.Wait == 0 || c.Handle != "" {
		return
	}

	run := jobs.Run{Name: c.guard.Name(), Owner: c.guard.Owner(), Took: took, Outcome: jobs.Succeeded}
	run.Tick = givenTick(c.Environ())
	if e, ok := errors.AsType[*jobs.Ending](end); ok {
		run.Outcome = e.Outcome
		run.Code = e.Code
		run.Detail = e.Detail
	}

	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	isJob, err := jobs.NewOperator(st, limits.MaxCall).RecordByHand(ctx, c.Name, run, c.startedAt)
	switch {
	case err != nil && !isJob:
		c.Notices.Tell("if %s is a job, its history lacks this run: %s", display.Quote(c.Name), c.Explain(err))
	case err != nil:
		c.Notices.Tell("the history of %s may lack this run: %s", display.Quote(c.Name), c.Explain(err))
	case isJob:
		c.Notices.Tell("recorded as a run of the job %s; for other work under its lock, add --history 0; "+
			"if the job has a schedule, prefer --repeat, because this run takes no tick", display.Quote(c.Name))
	}
	if isJob {
		c.tellIfTickIsIgnored()
	}
	c.hanging = ctx.Err() != nil
}

// recordsGivenTick reports whether the client records this run with the tick from its environment. A step inside another run
// has only inherited that tick, which need not be a tick of the step's own job.
func (r *runner) recordsGivenTick() bool {
	return r.Schedule == nil && r.recorded() && len(r.enclosing) == 0
}

// givenTick returns the past tick that a command finds in its environment, or the zero time. The history needs it, or a run
// for an old tick would end the alert for the latest one.
func givenTick(env environ.List) time.Time {
	text, _ := env.Lookup(tickVar)
	tick, err := time.Parse(time.RFC3339, text)
	plausible := tick.Unix() > 0 && tick.Before(time.Now())
	if err != nil || !plausible {
		return time.Time{}
	}
	return tick
}

// tellIfTickIsIgnored says so if the environment has a tick that the history cannot record.
func (r *runner) tellIfTickIsIgnored() {
	env := environ.List(r.Environ())
	text, _ := env.Lookup(tickVar)
	if text != "" && givenTick(env).IsZero() {
		r.Notices.Tell("$%s is not a past time of the form 2027-01-05T03:00:00+01:00, so this run counts for the latest tick", tickVar)
	}
}
