package integrations

import (
	"context"
	"database/sql"

	"github.com/pressly/goose/v3/lock"

	"github.com/aaravsoft/leasehold/mutex"
)

// GooseLocker implements goose's [lock.Locker] for every database. One process migrates while the others wait, and
// those then find nothing left to do. Each provider needs its own GooseLocker.
//
// If the lock is lost, goose reports that only after the migration. To keep goose from sending further statements, do
// without a locker and write:
//
//	err := locks.Do(ctx, "migrations", func(ctx context.Context) error {
//		_, err := provider.Up(ctx)
//		return err
//	}, mutex.WithoutCancel())
//
// The server may finish a canceled statement under the next holder, so a shutdown should not cancel a migration. With
// a locker, pass goose a context from [context.WithoutCancel] for that reason.
type GooseLocker struct {
	Locks *mutex.Client
	Name  string

	guard *mutex.Guard
}

var _ lock.Locker = (*GooseLocker)(nil)

// Lock waits until no other process migrates. ctx limits only the wait, and the lock is renewed until Unlock.
func (l *GooseLocker) Lock(ctx context.Context, _ *sql.DB) (err error) {
	l.guard, err = l.Locks.Lock(ctx, l.Name, mutex.WithoutCancel())
	return err
}

// Unlock returns an error if the lock was lost during the migration.
func (l *GooseLocker) Unlock(ctx context.Context, _ *sql.DB) error { return l.guard.UnlockContext(ctx) }
