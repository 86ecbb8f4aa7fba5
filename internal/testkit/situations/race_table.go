package situations

import (
	"errors"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// race is a change that another process makes while a call is running.
type race struct {
	name   string
	calls  []raceCall
	before func(*raceRun) // prepares the table; if it is nil, the name has no row
	change func(*raceRun) // if it is nil, the call runs only once
	check  func(*raceRun) // runs after the call, if the change came before the call's write
}

var races = []race{
	{
		name:   "nobody interferes",
		calls:  slices.Concat(renewCalls, releaseCalls, replaceCalls, []raceCall{fenceCall}),
		before: callerAcquires,
		check:  func(r *raceRun) { r.NoError(r.result.Err) },
	},
	{
		name:   "the run has already finished",
		calls:  []raceCall{holdCall, finishCall("Finish by the finished owner", finished, raceTTL)},
		before: callerFinishes,
		check:  func(r *raceRun) { r.Equal(r.left, r.row(caller.Name), "finish-keeps-row rule") },
	},
	{
		name:   "a rival acquires the free name",
		calls:  acquireCalls,
		change: rivalAcquires,
		check:  callLoses,
	},
	{
		name:   "a rival takes over the expired lease",
		calls:  slices.Concat(acquireCalls, releaseCalls, []raceCall{sweepCall, fenceCall}),
		before: callerExpires,
		change: rivalAcquires,
		check:  callLoses,
	},
	{
		name:   "the lease is handed off to a rival",
		calls:  slices.Concat(acquireCalls, renewCalls, releaseCalls, replaceCalls, []raceCall{fenceCall}),
		before: callerAcquires,
		change: func(r *raceRun) {
			next := successor(rival)
			next.TTL = time.Hour // so that a renewal of the wrong row changes its expiry
			r.acquire(next)
		},
		check: callLoses,
	},
	{
		name:   "the lease is released",
		calls:  slices.Concat(renewCalls, replaceCalls),
		before: callerAcquires,
		change: func(r *raceRun) { r.release(caller) },
		check:  callLoses,
	},
	{
		name:   "a rival acquires the name after the minimum hold",
		calls:  []raceCall{reopenCall},
		before: callerFinishes,
		change: func(r *raceRun) {
			r.StepClock(raceTTL)
			r.acquire(rival)
		},
		check: callLoses,
	},
	{
		name:   "a rival's renewal from before its expiry is committed",
		calls:  slices.Concat(acquireCalls, []raceCall{sweepCall}),
		before: rivalExpires,
		change: func(r *raceRun) {
			r.StepClock(-time.Millisecond)
			r.renew(rival)
			r.StepClock(time.Millisecond)
		},
		check: callLoses,
	},
	{
		name:   "the lease has expired",
		calls:  slices.Concat(renewCalls, releaseCalls, replaceCalls),
		before: callerExpires,
		check:  nameIsFree,
	},
	{
		name:   "the caller's earlier lease has expired",
		calls:  acquireCalls,
		before: callerExpires,
		check: func(r *raceRun) {
			tokenGrows(r)
			r.Greater(r.result.Lease.Acquired, r.latest.Acquired, "never-revive rule")
		},
	},
	{
		name:   "a run of another name has finished",
		calls:  []raceCall{reopenCall},
		before: func(r *raceRun) { r.finish(bystander) },
		check:  callLoses,
	},
	{
		name:  "the minimum hold is over",
		calls: []raceCall{holdCall, reopenCall},
		before: func(r *raceRun) {
			callerFinishes(r)
			r.StepClock(raceTTL)
		},
		check: nameIsFree,
	},
	{
		name:   "a later request extends the lease",
		calls:  slices.Concat(acquireCalls, renewCalls),
		before: callerAcquires,
		change: callerAcquiresForLonger,
		check:  expiryStays,
	},
	{
		name:   "a later request acquires the free name",
		calls:  acquireCalls,
		change: callerAcquiresForLonger,
		check:  expiryStays,
	},
	{
		name:  "a rival acquires and releases the name",
		calls: acquireCalls,
		change: func(r *raceRun) {
			r.acquire(rival)
			r.release(rival)
		},
		check: tokenGrows,
	},
	{
		name:  "a rival takes over with a lease that has already expired",
		calls: acquireCalls,
		before: func(r *raceRun) {
			r.abandon(third)
			r.StepClock(raceTTL)
		},
		change: rivalAcquiresLate,
		check:  tokenGrows,
	},
	{
		name:   "the predecessor repeats its Acquire",
		calls:  []raceCall{handoffCall},
		before: callerAcquires,
		change: callerAcquires,
		check:  tokenGrows,
	},
	{
		name:   "a rival fences its expired lease",
		calls:  acquireCalls,
		before: rivalExpires,
		change: (*raceRun).beginFence,
		check:  fencedGrantStays,
	},
	{
		name:  "a rival inserts and fences a lease that has already expired",
		calls: acquireCalls,
		change: func(r *raceRun) {
			rivalAcquiresLate(r)
			r.beginFence()
		},
		check: fencedGrantStays,
	},
	{
		name:   "the predecessor fences its lease",
		calls:  []raceCall{handoffCall},
		before: callerAcquires,
		change: (*raceRun).beginFence,
		check:  fencedGrantStays,
	},
	{
		name:   "a fenced transaction ends",
		calls:  []raceCall{holdCall, releaseCall("Release", caller)},
		before: callerFences,
		change: (*raceRun).endFence,
		check:  func(r *raceRun) { r.NotErrorIs(r.result.Err, store.ErrLost, "a locked row is not a lost lease") },
	},
	{
		name:   "a fenced transaction ends",
		calls:  renewCalls,
		before: callerFences,
		change: (*raceRun).endFence,
		check:  successExtends,
	},
	{
		name:   "a rival that has waited longer gets in line",
		calls:  []raceCall{pollCall},
		before: rivalAcquires,
		change: thirdGetsInLine,
		check:  thirdIsNext,
	},
	{
		name:  "a rival that has waited longer replaces the next waiter",
		calls: []raceCall{pollCall},
		before: func(r *raceRun) {
			r.acquire(fourth)
			r.getInLine(caller, time.Minute)
			r.StepClock(store.PlaceTTL - store.PlaceRenew + time.Millisecond) // the call has to renew that row
		},
		change: thirdGetsInLine,
		check:  thirdIsNext,
	},
	{
		name:  "a rival takes the caller's turn",
		calls: []raceCall{pollCall},
		before: func(r *raceRun) {
			r.acquire(fourth)
			r.getInLine(caller, time.Minute)
			r.release(fourth)
		},
		change: func(r *raceRun) {
			r.acquire(waiting(fourth, time.Hour))
			thirdGetsInLine(r)
			r.release(fourth)
		},
		check: thirdIsNext,
	},
	{
		name:  "the next waiter has given up",
		calls: []raceCall{handoffCall},
		before: func(r *raceRun) {
			r.acquire(store.Claim{Name: caller.Name, Owner: caller.Owner, TTL: time.Hour})
			r.getInLine(fourth, time.Second)
			r.StepClock(store.PlaceTTL)
		},
		check: tokenGrows,
	},
	{
		name:  "the predecessor is still in line",
		calls: []raceCall{acquireCall("a handoff after a wait", waiting(successor(third), time.Hour))},
		before: func(r *raceRun) {
			r.acquire(fourth)
			r.getInLine(caller, time.Second)
			next := waiting(caller, time.Minute)
			next.Predecessor = fourth.Owner
			r.acquire(next) // a handoff leaves the next-waiter row as it is
		},
		check: callLoses,
	},
	{
		name:  "a rival is in line behind the holder",
		calls: slices.Concat([]raceCall{pollCall}, releaseCalls),
		before: func(r *raceRun) {
			r.acquire(caller)
			r.getInLine(third, time.Second)
		},
		check: thirdIsNext,
	},
	{
		name:  "a rival that has waited less long is in line",
		calls: []raceCall{pollCall},
		before: func(r *raceRun) {
			r.acquire(rival)
			r.getInLine(third, time.Second)
			r.release(rival)
		},
		check: thirdIsNext,
	},
}

// callerAcquires uses a shorter TTL than the calls, so that a renewal changes the row although the clock stands still.
func callerAcquires(r *raceRun) {
	shorter := caller
	shorter.TTL -= time.Millisecond
	r.acquire(shorter)
}

func callerExpires(r *raceRun) { r.abandon(caller) }
func rivalAcquires(r *raceRun) { r.acquire(rival) }
func rivalExpires(r *raceRun)  { r.abandon(rival) }

// rivalAcquiresLate has the effect of an Acquire that is committed one TTL after it has read the clock.
func rivalAcquiresLate(r *raceRun) {
	r.StepClock(-raceTTL)
	r.abandon(rival)
}

func thirdGetsInLine(r *raceRun) { r.getInLine(third, time.Hour) }

func callerFences(r *raceRun) {
	callerAcquires(r)
	r.beginFence()
}

func callerFinishes(r *raceRun) {
	r.acquire(caller)
	r.finish(caller)
}

func callerAcquiresForLonger(r *raceRun) {
	longer := caller
	longer.TTL += raceTTL / 2
	r.acquire(longer)
}

func callLoses(r *raceRun) {
	r.Error(r.result.Err, "the call has succeeded without a right to the row")
	r.Equal(r.left, r.row(caller.Name), "a call that has lost the race changes nothing")
}

func nameIsFree(r *raceRun) {
	r.Error(r.result.Err, "the call has succeeded with an expired lease")
	r.Contains([]store.Lease{r.left, {}}, r.row(caller.Name), "an expired row may be deleted, but not changed")
}

func expiryStays(r *raceRun) {
	r.NoError(r.result.Err)
	r.Equal(r.left.Expires, r.row(caller.Name).Expires, "never-shorten rule")
}

func tokenGrows(r *raceRun) {
	r.NoError(r.result.Err)
	r.Greater(r.result.Lease.Token, r.latest.Token, "growing-tokens rule")
}

func fencedGrantStays(r *raceRun) {
	r.Error(r.result.Err, "fence-blocks-takeover rule")
	r.Equal(r.latest.Owner, r.row(caller.Name).Owner, "fence-blocks-takeover rule")
}

func successExtends(r *raceRun) {
	if errors.Is(r.result.Err, store.ErrUnavailable) { // the call has stopped waiting for the row
		return
	}
	r.NoError(r.result.Err)
	r.Greater(r.row(caller.Name).Expires, r.latest.Expires, "the holder trusts a renewal that was not written")
}

func thirdIsNext(r *raceRun) {
	next, err := r.Rival.NextInLine(r.t.Context(), []string{caller.Name})
	r.NoError(err)
	r.Equal(third.Owner, next[caller.Name].Owner, "longest-waiter-is-next rule")
}
