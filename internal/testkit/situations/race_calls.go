package situations

import (
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// raceTTL is short, because a store waits for a locked row for a fraction of the TTL in real time.
const raceTTL = 400 * time.Millisecond

// These claims take part in the races. The first two owner IDs differ only in case, which many collations ignore.
var (
	caller = store.Claim{Name: "job", Owner: "test/a", TTL: raceTTL}
	rival  = store.Claim{Name: "job", Owner: "test/A", TTL: raceTTL}
	third  = store.Claim{Name: "job", Owner: "test/b", TTL: raceTTL}
	fourth = store.Claim{Name: "job", Owner: "test/c", TTL: raceTTL}

	// finished owns the row after the caller's Finish.
	finished = store.Claim{Name: "job", Owner: store.FinishedOwner(caller.Owner)}

	// bystander has the caller's owner ID and is granted at the same time, but no call may touch its row.
	bystander = store.Claim{Name: "bystander", Owner: caller.Owner, TTL: time.Hour}

	// filler has no row. It turns a call into a batch.
	filler = store.Claim{Name: "filler", Owner: "test/d", TTL: raceTTL}
)

func waiting(c store.Claim, waited time.Duration) store.Claim {
	c.Waits = true
	c.Waited = waited
	return c
}

// successor returns a claim to which the caller hands off its lease.
func successor(c store.Claim) store.Claim {
	c.Predecessor = caller.Owner
	return c
}

// raceCall is a call that a race interrupts. The argument of send is the latest grant before the race.
type raceCall struct {
	name string
	send func(r *raceRun, grant store.Lease) (store.Lease, error)
}

// Together, these calls reach every statement that writes.
var (
	acquireCalls = []raceCall{
		acquireCall("Acquire", caller),
		acquireCall("an Acquire that will wait", waiting(caller, 0)),
		pollCall,
	}
	pollCall    = acquireCall("an Acquire that has waited", waiting(caller, time.Minute))
	handoffCall = acquireCall("a handoff", successor(third))

	renewCalls = []raceCall{
		renewCall("Renew", caller),
		renewCall("a batch of renewals", caller, filler),
	}
	releaseCalls = []raceCall{
		releaseCall("Release", caller),
		releaseCall("a batch of releases", caller, filler),
		finishCall("Finish after the minimum hold", caller, 0),
	}

	// replaceCalls give the caller's row to another owner ID.
	replaceCalls = []raceCall{handoffCall, holdCall, breakCall("Break", caller.Owner)}
	holdCall     = finishCall("Finish", caller, time.Hour)
	reopenCall   = breakCall("Break of a finished run", finished.Owner)

	sweepCall = raceCall{"the sweep", func(r *raceRun, _ store.Lease) (store.Lease, error) {
		r.Sweep(r.t.Context())
		return store.Lease{}, store.ErrNotFound // a sweep gives its caller no lease
	}}

	// A fence runs in the application's session, so it is not interrupted.
	fenceCall = raceCall{"Fence", func(r *raceRun, grant store.Lease) (store.Lease, error) {
		tx, err := r.DB.BeginTx(r.t.Context(), nil)
		if err != nil {
			return store.Lease{}, err
		}
		defer func() { _ = tx.Rollback() }()
		return grant, r.Rival.Fence(r.t.Context(), tx, grant)
	}}
)

func acquireCall(name string, c store.Claim) raceCall {
	return raceCall{name, func(r *raceRun, _ store.Lease) (store.Lease, error) {
		return r.Store.Acquire(r.t.Context(), c)
	}}
}

func renewCall(name string, claims ...store.Claim) raceCall {
	return raceCall{name, func(r *raceRun, _ store.Lease) (store.Lease, error) {
		return r.first(r.Store.Renew, claims...)
	}}
}

func releaseCall(name string, claims ...store.Claim) raceCall {
	return raceCall{name, func(r *raceRun, _ store.Lease) (store.Lease, error) {
		return r.first(r.Store.Release, claims...)
	}}
}

func finishCall(name string, c store.Claim, hold time.Duration) raceCall {
	return raceCall{name, func(r *raceRun, _ store.Lease) (store.Lease, error) {
		return r.Store.Finish(r.t.Context(), c, hold)
	}}
}

func breakCall(name, owner string) raceCall {
	return raceCall{name, func(r *raceRun, _ store.Lease) (store.Lease, error) {
		return r.Store.Break(r.t.Context(), caller.Name, owner)
	}}
}
