package mssql

import (
	"context"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// operations are the calls whose callers share statements.
type operations struct {
	grants, turns, passes *sqlpool.Operation[store.Claim, attempt]
	nexts, laters         *sqlpool.Operation[standing, answer]
	releases              *sqlpool.Operation[store.Claim, deletion]
	finishes              *sqlpool.Operation[store.Claim, answer]
}

func newOperations(p *pool, sql *statements) operations {
	claim := func(c store.Claim) store.Claim { return c }
	return operations{
		grants:   newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.acquireOne, acquireMany),
		turns:    newOperation(p, "acquire", sqlpool.Ordinary, claim, sql.turnOne, acquireMany),
		passes:   newOperation(p, "acquire", sqlpool.Releasing, claim, sql.passOne, passMany), // an Unlock waits for it
		nexts:    newOperation(p, "wait in line", sqlpool.Ordinary, standing.claim, sql.nextOne, nextMany),
		laters:   newOperation(p, "wait in line", sqlpool.Ordinary, standing.claim, sql.laterOne, laterMany),
		releases: newOperation(p, "release", sqlpool.Releasing, claim, sql.releaseOne, releaseMany),
		finishes: newOperation(p, "finish", sqlpool.Releasing, claim, sql.finishOne, finishMany),
	}
}

// newOperation returns an operation for requests of type R. claim returns the texts of a request, one the statement for
// a single request, and many the shared one, which needs the collation of the names.
func newOperation[R, A any](p *pool, op string, priority sqlpool.Priority,
	claim func(R) store.Claim, one func(R) sqlpool.Exchange[A], many func(*batches, []R) sqlpool.Exchange[A],
) *sqlpool.Operation[R, A] {
	return sqlpool.NewOperation(p.Pool, sqlpool.Statements[R, A]{
		Op: op, Priority: priority, One: one,
		Name: func(r R) string { return claim(r).Name },
		Many: func(requests []R) sqlpool.Exchange[A] { return many(p.batches.Load(), requests) },
		Prepare: func(ctx context.Context) error {
			_, err := p.texts(ctx, priority)
			return err
		},
		// A program that takes one lock should not wait for the round trip that reads the collation.
		Apart: func(r R, lone bool) bool { return lone && p.batches.Load() == nil || !p.fitsJSON(claim(r)) },
	})
}
