package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/job"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

func TestSkippedTickIsReportedOnlyAfterACrash(t *testing.T) {
	const owner = "web1/aaaaaaaaaaaaaaaa"
	refusal := func(owner string, sinceRenewal time.Duration) *store.HeldError {
		began := time.Now().Add(-sinceRenewal)
		return &store.HeldError{Lease: store.Lease{
			Name: "report", Owner: owner, Acquired: began, Renewed: began, Expires: began.Add(time.Hour), Left: time.Hour - sinceRenewal,
		}}
	}
	fresh := refusal(owner, 29*time.Second)
	stale := refusal(owner, 30*time.Second)
	done := refusal(store.FinishedOwner(owner), time.Minute)
	ended := func(held *store.HeldError, outcome jobs.Outcome) error {
		return &job.FinishedError{HeldError: held, Run: jobs.Run{Owner: owner, Outcome: outcome}}
	}

	for name, test := range map[string]struct {
		held    *store.HeldError
		err     error
		crashed bool
	}{
		"crashed":                             {stale, ended(stale, jobs.Unfinished), true},
		"crashed, with a shorter TTL":         {fresh, ended(fresh, jobs.Unfinished), true},
		"crashed, without a record":           {stale, stale, true},
		"running, without a record":           {fresh, fresh, false},
		"running, with a longer TTL":          {stale, &job.RunningError{HeldError: stale}, false},
		"failed, and could not release":       {stale, ended(stale, jobs.Failed), false},
		"finished, without a record":          {done, done, false},
		"finished, without a recorded result": {done, ended(done, jobs.Unfinished), false},
	} {
		t.Run(name, func(t *testing.T) {
			var said strings.Builder
			a := &app{notices: display.NewNotices(&said)}
			a.tellSkipped(runOptions{Job: job.Job{MinHold: time.Hour, TTL: 30 * time.Second}}, "", test.held, test.err)
			a.notices.Flush()

			if test.crashed {
				assert.Contains(t, said.String(), "probably crashed")
			} else {
				assert.Empty(t, said.String())
			}
		})
	}
}
