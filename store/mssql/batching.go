package mssql

import (
	"context"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// operations holds the calls that can be batched.
type operations struct {
	inserts          *sqlpool.Operation[store.Claim, claimResult]
	insertsAfterWait *sqlpool.Operation[store.Claim, claimResult]
	handoffs         *sqlpool.Operation[store.Claim, claimResult]
	nextWaiters      *sqlpool.Operation[nextWaiterUpdate, resultRow]
	pollTimes        *sqlpool.Operation[nextWaiterUpdate, resultRow]
	releases         *sqlpool.Operation[store.Claim, deletion]
	finishes         *sqlpool.Operation[store.Claim, resultRow]
}

// newOperations creates the operations of a store. Each has one statement for a single call, and one for a batch.
func newOperations(p *pool, sql *statements) operations {
	claim := func(c store.Claim) store.Claim { return c }

	var o operations
	o.inserts = newOperation(p, "acquire", budget.Ordinary, claim, sql.insertOne, insertMany)
	o.insertsAfterWait = newOperation(p, "acquire", budget.Ordinary, claim, sql.insertAfterWaitOne, insertMany)

	// A handoff has the priority of a release, because an Unlock waits for it.
	o.handoffs = newOperation(p, "acquire", budget.Releasing, claim, sql.handoffOne, handoffMany)

	const wait = "wait in line"
	o.nextWaiters = newOperation(p, wait, budget.Ordinary, nextWaiterUpdate.claim, sql.setNextWaiterOne, setNextWaiterMany)
	o.pollTimes = newOperation(p, wait, budget.Ordinary, nextWaiterUpdate.claim, sql.schedulePollOne, schedulePollMany)

	o.releases = newOperation(p, "release", budget.Releasing, claim, sql.releaseOne, releaseMany)
	o.finishes = newOperation(p, "finish", budget.Releasing, claim, sql.finishOne, finishMany)
	return o
}

// newOperation returns an operation that combines concurrent requests of type R into batches, and gives each request a
// response of type A. op names the operation in errors.
//
// The function claimOf returns the name, the owner and the other strings of a request, as a claim. The function one
// builds the statement for a single request, and many builds the statement for several.
func newOperation[R, A any](p *pool, op string, priority budget.Priority,
	claimOf func(R) store.Claim, one func(R) sqlpool.Exchange[A], many func(*batches, []R) sqlpool.Exchange[A],
) *sqlpool.Operation[R, A] {
	return sqlpool.NewOperation(p.Pool, sqlpool.Statements[R, A]{
		Op:       op,
		Priority: priority,
		One:      one,
		Name:     func(r R) string { return claimOf(r).Name },
		Many:     func(requests []R) sqlpool.Exchange[A] { return many(p.batches.Load(), requests) },
		Prepare: func(ctx context.Context) error {
			_, err := p.loadBatches(ctx, priority)
			return err
		},
		// A lone caller is sent on its own while the collation is unknown, so that the first lock of a program does
		// not wait for the round trip that reads it.
		Apart: func(r R, lone bool) bool {
			if lone && p.batches.Load() == nil {
				return true
			}
			return !p.fitsJSON(claimOf(r))
		},
	})
}
