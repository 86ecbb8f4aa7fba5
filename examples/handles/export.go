package handles

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
)

// Message asks a worker to export an account. It can be encoded as JSON.
type Message struct {
	Account int
	Handle  mutex.Handle
}

// StartExport enqueues the export of an account. The error is mutex.ErrHeld while an export is queued or running.
func StartExport(ctx context.Context, locks *mutex.Client, account int, enqueue func(Message) error) error {
	guard, err := locks.TryLock(ctx, "export/"+strconv.Itoa(account))
	if err != nil {
		return err
	}
	defer guard.Unlock()

	handle, err := locks.Detach(guard, time.Hour) // This is the longest time that the message may wait in the queue.
	if err != nil {
		return err
	}
	if err := enqueue(Message{account, handle}); err != nil {
		return errors.Join(err, locks.Release(context.WithoutCancel(ctx), handle))
	}

	return nil
}

// HandleExport runs in a worker. If the queue delivers a message twice, only one of the calls runs export.
func HandleExport(ctx context.Context, locks *mutex.Client, m Message, export func(context.Context) error) error {
	guard, err := locks.Adopt(ctx, m.Handle)
	if errors.Is(err, mutex.ErrLost) {
		slog.WarnContext(ctx, "dropping a duplicate or expired export", "account", m.Account, "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	return guard.Do(export)
}
