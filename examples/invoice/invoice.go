// Package invoice is an example of code that needs a lock. Its test shows how to test such code with package mutextest.
package invoice

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
)

// Batch sends invoices. Only one process at a time sends the invoices of a given customer.
type Batch struct {
	Locks *mutex.Client

	// Send must be idempotent for each invoice, because a request that was canceled may still arrive, and the next Run
	// sends that invoice again.
	Send func(ctx context.Context, number int) error
}

// Run sends count invoices. If ctx is canceled or the lock is lost, it stops before the next invoice.
func (b *Batch) Run(ctx context.Context, customer int64, count int) (sent int, err error) {
	err = b.Locks.Do(ctx, "invoices/"+strconv.FormatInt(customer, 10), func(ctx context.Context) error {
		for ; sent < count; sent++ {
			if ctx.Err() != nil {
				return fmt.Errorf("stopped after %d of %d: %w", sent, count, context.Cause(ctx))
			}
			if err := b.Send(ctx, sent+1); err != nil {
				return err
			}
		}
		return nil
	}, mutex.WithWait(10*time.Second), mutex.WithMetadata("invoice batch"))
	return sent, err
}
