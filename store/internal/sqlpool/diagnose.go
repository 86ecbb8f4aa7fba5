package sqlpool

import (
	"cmp"
	"context"
	"database/sql"
)

// InTx calls f with a transaction, rolls that back, and returns the error of f. It keeps the session's isolation level.
func (p *Pool) InTx(ctx context.Context, f func(tx any) error) error {
	var result error // it has its class already, so it must not pass through Use
	err := p.Use(ctx, "transaction", func(conn *sql.Conn) error {
		tx, err := conn.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		result = f(tx)
		return tx.Rollback()
	})
	return cmp.Or(result, err)
}

// AlwaysBatched returns a copy of the operation for testing its batched statement on a server. The copy sends that
// statement even for a lone claim, so the test does not depend on timing. It also returns the statement's errors instead
// of retrying the claims alone, except for the errors that tolerated accepts. [Statements.Prepare] must have been called.
func (o *Operation[R, A]) AlwaysBatched(tolerated func(error) bool) *Operation[R, A] {
	batched := NewOperation(o.pool, o.statements)
	batched.queue.Send = func(ctx context.Context, take func() []R) ([]reply[R, A], error) {
		claims := take()
		e := o.statements.Many(claims)
		responses := make([]*A, len(claims))
		replies := make([]reply[R, A], len(claims))

		call := Call{
			Op:       o.statements.Op,
			Priority: o.statements.Priority,
			Frequent: true,
			SQL:      e.SQL(e.Wait),
			Args:     e.Args,
		}

		begin := func() { clear(responses) }
		err := o.pool.Query(ctx, call, begin, func(rows *sql.Rows) error { return e.Scan(rows, responses) })
		switch {
		case tolerated(err):
			return replies, nil
		case err != nil:
			return nil, err
		case e.Check != nil:
			e.Check(responses)
		}

		for i, response := range responses {
			replies[i].response = response
		}
		return replies, nil
	}
	return batched
}
