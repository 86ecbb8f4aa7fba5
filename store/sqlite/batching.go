package sqlite

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/store"
)

// A step is one call's part of a transaction. It reports a refusal or a lost lease in its result. An error rolls the
// whole transaction back.
type step func(*tx) (store.Result, error)

// A queue runs the steps of all waiting calls in one transaction, so that they share one flush to disk. A nil result
// means that one of the steps failed, and all were rolled back.
type queue = batch.Queue[step, *store.Result]

func (s *Store) newQueue(op string, d durability) *queue {
	return &queue{
		Op:    op,
		Slots: 1,
		Send: func(ctx context.Context, take func() []step) ([]*store.Result, error) {
			return s.runSteps(ctx, op, d, take)
		},
	}
}

// resume returns the result of a step that has shared a transaction with the steps of other calls. If one of them has
// failed, resume retries the step in a transaction of its own.
func resume(ctx context.Context, q *queue, do step, r *store.Result, err error) (store.Result, error) {
	results := []*store.Result{r}
	if r == nil && err == nil {
		results, err = q.Send(ctx, func() []step { return []step{do} })
	}
	if err != nil {
		return store.Result{}, err
	}
	return *results[0], nil
}

// runSteps runs the waiting steps in one transaction. It takes them from the queue only once it has locked the file, so
// that callers can join or leave until then.
func (s *Store) runSteps(ctx context.Context, op string, d durability, take func() []step) ([]*store.Result, error) {
	var results []*store.Result
	stepFailed := false
	err := s.use(ctx, op, func(c *conn) error {
		err := s.transact(ctx, op, d, c, func(t *tx) error {
			steps := take()
			if len(steps) > 1 {
				// Read the clock again, because a call may have joined just now, and its lease must not start before
				// the call did.
				t.now = s.clock()
			}

			for _, do := range steps {
				r, err := do(t)
				if err != nil {
					stepFailed = true
					return err
				}
				results = append(results, &r)
			}
			return nil
		})
		if err == nil && op == opAcquire {
			s.sweep(c)
		}
		return err
	})

	if stepFailed && len(take()) > 1 {
		return make([]*store.Result, len(take())), nil
	}
	return results, err
}
