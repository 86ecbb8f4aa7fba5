package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/budget"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// write is a kind of change that concurrent callers send together, in one batch. That batch skips locked rows, so that
// no caller waits for another caller's row. A claim that was skipped then waits for its row alone, with a timeout of
// its own.
type write struct {
	skipping  batchText
	waiting   batchText
	operation *sqlpool.Operation[entry, claimResult]

	// due reports whether the batch would have chosen a claim if its row had not been locked. If due is nil, no claim
	// waits.
	due func(entry, claimResult) bool
}

func (s *Store) newWrite(
	op string, priority budget.Priority, build func(form) string, due func(entry, claimResult) bool,
) *write {
	w := &write{skipping: s.table.skipping(build), waiting: s.table.batchText(build), due: due}
	w.operation = sqlpool.NewOperation(s.pool, sqlpool.Statements[entry, claimResult]{
		Op:       op,
		Priority: priority,
		Name:     func(c entry) string { return c.name },
		One:      func(c entry) sqlpool.Exchange[claimResult] { return exchange(w.skipping, c) },
		Many:     func(claims []entry) sqlpool.Exchange[claimResult] { return exchange(w.skipping, claims...) },
	})
	return w
}

// do makes an attempt for a claim.
func (w *write) do(ctx context.Context, c entry) (claimResult, error) {
	r, err := w.operation.Do(ctx, c)
	return w.resume(ctx, c, r, err)
}

// resume continues do after the batched statement. If that statement has skipped the claim's row, resume waits for the
// row.
func (w *write) resume(ctx context.Context, c entry, r claimResult, err error) (claimResult, error) {
	skipped := err == nil && !r.chosen && w.due != nil && w.due(c, r)
	if skipped {
		return w.operation.AwaitRow(ctx, exchange(w.waiting, c))
	}
	return r, err
}

func exchange(b batchText, claims ...entry) sqlpool.Exchange[claimResult] {
	q := newRequest(claims)
	return sqlpool.Exchange[claimResult]{
		SQL:     func(time.Duration) string { return q.with(b) },
		Granted: func(i int, r *claimResult) bool { return isOwner(claims[i], *r) },
		Scan: func(rows *sql.Rows, results []*claimResult) error {
			responses, err := q.scan(rows)
			for i := range responses {
				results[i] = &responses[i]
			}
			return err
		},
	}
}

// send sends a batch for some claims at once, without waiting for other callers to join it.
func (s *Store) send(ctx context.Context, call sqlpool.Call, b batchText, claims ...entry) (results []claimResult, err error) {
	q := newRequest(claims)
	call.SQL = q.with(b)
	err = s.pool.Query(ctx, call, func() {}, func(rows *sql.Rows) (err error) {
		results, err = q.scan(rows)
		return err
	})
	return results, err
}

// isOwner implements [write.due] for batches that change the claim's own row.
func isOwner(c entry, r claimResult) bool { return r.row.Owner == c.owner }

// locked returns the error of a claim that could not lock its row. The caller should retry.
func locked(op string) error {
	return &store.UnavailableError{Op: op, Busy: true, Err: sqlpool.ErrLocked}
}
