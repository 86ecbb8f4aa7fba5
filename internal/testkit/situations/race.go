package situations

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// Racer is a store that takes part in a race.
type Racer interface {
	Store
	store.Finisher
	store.Fencer
}

// Races tests the conditions in a store's SQL. Many of them matter only if another process changes a row in the middle
// of a call, so each race is repeated with that change at every step of the call.
//
// The server's clock must stand still, and the stores must not start sweeps on their own.
type Races struct {
	// Store makes the calls that are interrupted, and Rival makes all others. They use the same table.
	Store, Rival Racer

	// DB is another pool for that database, and Table is the table's name in SQL.
	DB    *sql.DB
	Table string

	// LockAll is a statement that fails at once if another session has locked a row of the table.
	LockAll string

	// Sweep makes Store delete expired rows.
	Sweep func(context.Context)

	// StepClock moves the server's clock.
	StepClock func(time.Duration)

	// Stepper must be told whenever a call of Store reaches a step.
	Stepper *Stepper
}

// Test runs all races. It has no subtests, so that it can run in fake time.
func (s Races) Test(t *testing.T) {
	interrupted := false
	for _, race := range races {
		for _, call := range race.calls {
			for step := 0; ; step++ {
				r := &raceRun{Races: s, t: t}
				r.Assertions = require.New(labeled{t, fmt.Sprintf("%s, from step %d of %s", race.name, step, call.name)})
				step = r.run(race, call, step)
				if step == tooLate || race.change == nil {
					break
				}
				interrupted = interrupted || step > 0
			}
		}
	}
	require.True(t, interrupted, "no call was interrupted")
}

// tooLate stands for the step of a change that was not made, because the call had already won the race.
const tooLate = -1

// labeled adds a label to the failures of a test.
type labeled struct {
	*testing.T
	label string
}

func (l labeled) Errorf(format string, args ...any) {
	l.T.Errorf("%s:%s", l.label, fmt.Sprintf(format, args...))
}

// raceRun is one race with one call, which is interrupted at one step.
type raceRun struct {
	Races
	*require.Assertions
	t *testing.T

	latest store.Lease  // the latest grant that was made through Rival
	fence  *sql.Tx      // the open transaction that has fenced that grant, if any
	left   store.Lease  // the row as the rival's change has left it
	result store.Result // the outcome of the call
}

// run makes the rival's change at the first possible step of the call, from earliest on, and returns that step. Step zero
// is before the call.
func (r *raceRun) run(race race, call raceCall, earliest int) (changedAt int) {
	_, err := r.DB.ExecContext(r.t.Context(), "DELETE FROM "+r.Table)
	r.NoError(err)
	defer r.endFence()

	r.acquire(bystander)
	if race.before != nil {
		race.before(r)
	}
	otherRow := r.row(bystander.Name)
	grant := r.latest
	before := r.snapshot()

	changedAt = tooLate
	atStep := func(step int) {
		due := changedAt == tooLate && step >= earliest
		if due && r.untouched(before) {
			r.apply(race.change)
			changedAt = step
		}
	}

	atStep(0)
	r.Stepper.run(func() { r.result.Lease, r.result.Err = call.send(r, grant) }, atStep)

	r.endFence()
	if changedAt != tooLate {
		race.check(r)
	}
	r.Equal(otherRow, r.row(bystander.Name), "the call has changed the row of another name")
	return changedAt
}

// untouched reports whether the call has neither locked a row nor written the row of its name.
func (r *raceRun) untouched(before store.Lease) bool {
	if r.fence != nil { // the rival itself has locked the row
		return true
	}
	_, err := r.DB.ExecContext(r.t.Context(), r.LockAll)
	return err == nil && r.row(caller.Name) == before
}

// apply makes a change, and notes the row that it has left.
func (r *raceRun) apply(change func(*raceRun)) {
	if change != nil {
		change(r)
	}
	r.left = r.snapshot()
}

// snapshot returns the contested row. While that row is fenced, a read may block, so snapshot returns the fenced grant.
func (r *raceRun) snapshot() store.Lease {
	if r.fence != nil {
		return r.latest
	}
	return r.row(caller.Name)
}

// row returns the row of a name, or the zero Lease. It clears Left, so that the result does not depend on the clock.
func (r *raceRun) row(name string) store.Lease {
	row, err := r.Rival.Get(r.t.Context(), name)
	if err != nil {
		r.ErrorIs(err, store.ErrNotFound)
	}
	row.Left = 0
	return row
}

func (r *raceRun) acquire(c store.Claim) {
	var err error
	r.latest, err = r.Rival.Acquire(r.t.Context(), c)
	r.NoError(err)
}

// abandon acquires a lease, and moves the clock to the very moment of its expiry.
func (r *raceRun) abandon(c store.Claim) {
	r.acquire(c)
	r.StepClock(c.TTL)
}

func (r *raceRun) renew(c store.Claim) {
	_, err := r.first(r.Rival.Renew, c)
	r.NoError(err)
}

func (r *raceRun) release(c store.Claim) {
	_, err := r.first(r.Rival.Release, c)
	r.NoError(err)
}

func (r *raceRun) finish(c store.Claim) {
	_, err := r.Rival.Finish(r.t.Context(), c, c.TTL)
	r.NoError(err)
}

// getInLine sends a claim that is refused after it has waited for the given time.
func (r *raceRun) getInLine(c store.Claim, waited time.Duration) {
	_, err := r.Rival.Acquire(r.t.Context(), waiting(c, waited))
	r.ErrorIs(err, store.ErrHeld)
}

// beginFence fences the latest grant in a transaction that stays open.
func (r *raceRun) beginFence() {
	var err error
	r.fence, err = r.DB.BeginTx(r.t.Context(), nil)
	r.NoError(err)
	r.NoError(r.Rival.Fence(r.t.Context(), r.fence, r.latest))
}

func (r *raceRun) endFence() {
	if r.fence != nil {
		r.NoError(r.fence.Commit())
		r.fence = nil
	}
}

// first sends a batch, and returns the outcome of its first claim.
func (r *raceRun) first(
	send func(context.Context, []store.Claim) ([]store.Result, error), claims ...store.Claim,
) (store.Lease, error) {
	results, err := send(r.t.Context(), claims)
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}
