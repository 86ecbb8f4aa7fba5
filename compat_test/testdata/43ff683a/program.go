// This program uses the packages as a user of the release does. It panics if a result differs. No lease in it expires,
// so a busy machine changes nothing.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

var ctx = context.Background()

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	dir := must(os.MkdirTemp("", "released"))
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "app.db")
	st := must(sqlite.Open(path))
	locks := must(mutex.New(st, mutex.Config{TTL: time.Hour, Renew: 100 * time.Millisecond, CloseStore: true}))
	db := must(sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(60000)"))
	must(db.Exec("CREATE TABLE payments (cents INTEGER)"))

	keepTheLock(locks, db)
	hangUp(locks, db)
	workUnderALostLock(locks, st)

	var payments int
	is(db.QueryRow("SELECT count(*) FROM payments").Scan(&payments), nil)
	equal(payments, 2)
	is(errors.Join(db.Close(), locks.Close(ctx)), nil)
}

func pay(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (100)")
	return err
}

// keepTheLock checks that a joined DoTx leaves the lock held, and that the guard's own DoTx unlocks it.
func keepTheLock(locks *mutex.Client, db *sql.DB) {
	guard := must(locks.Lock(ctx, "invoice"))
	is(locks.DoTx(guard.Context(), db, guard.Name(), pay, mutex.WithJoin()), nil)
	is(guard.DoTx(db, pay), nil)

	for _, err := range []error{guard.DoTx(db, pay), guard.Do(context.Context.Err)} {
		is(err, mutex.ErrUnlocked)
		is(err, context.Canceled)
		equal(mutex.IsLockError(err), true)
	}
}

// hangUp checks that a statement which the caller has interrupted counts as canceled.
func hangUp(locks *mutex.Client, db *sql.DB) {
	caller, leave := context.WithCancel(ctx)
	defer leave()

	err := locks.DoTx(caller, db, "invoice", func(context.Context, *sql.Tx) error {
		leave()
		return sql.ErrTxDone
	})
	is(err, context.Canceled)
	is(err, sql.ErrTxDone)
}

// workUnderALostLock checks that Do still calls its function, whose deferred calls a program may depend on.
func workUnderALostLock(locks *mutex.Client, operator store.Inspector) {
	guard := must(locks.Lock(ctx, "report"))
	must(operator.Break(ctx, guard.Name(), guard.Owner()))
	<-guard.Context().Done()

	var seen error
	err := guard.Do(func(ctx context.Context) error {
		seen = ctx.Err()
		return seen
	})
	equal(seen, context.Canceled)
	is(err, mutex.ErrLost)
	equal(errors.Is(err, context.Canceled), false)
}

func must[T any](value T, err error) T {
	is(err, nil)
	return value
}

func is(err, want error) {
	if !errors.Is(err, want) {
		panic(fmt.Sprintf("got the error %v, want %v", err, want))
	}
}

func equal[T comparable](got, want T) {
	if got != want {
		panic(fmt.Sprintf("got %v, want %v", got, want))
	}
}
