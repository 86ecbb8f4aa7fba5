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

	workAfterUnlock(locks, db)
	loseOneName(locks, st)

	var payments int
	is(db.QueryRow("SELECT count(*) FROM payments").Scan(&payments), nil)
	equal(payments, 1)
	is(errors.Join(db.Close(), locks.Close(ctx)), nil)
}

func pay(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (100)")
	return err
}

// workAfterUnlock checks that Do does not call its function once DoTx has unlocked the guard.
func workAfterUnlock(locks *mutex.Client, db *sql.DB) {
	guard := must(locks.Lock(ctx, "invoice"))
	is(guard.DoTx(db, pay), nil)
	is(guard.Do(func(context.Context) error { panic("the work runs without its lock") }), mutex.ErrUnlocked)
}

// loseOneName checks that the loss of one name ends a whole LockAll, and does not look like a cancellation.
func loseOneName(locks *mutex.Client, operator store.Inspector) {
	all := must(locks.LockAll(ctx, []string{"from", "to"}))
	must(operator.Break(ctx, all[1].Name(), all[1].Owner()))
	<-all[0].Context().Done()
	equal(all[0].Remaining(), 0)

	err := all[0].Do(func(ctx context.Context) error { return fmt.Errorf("transfer: %w", ctx.Err()) })
	is(err, mutex.ErrLost)
	equal(errors.Is(err, context.Canceled), false)
	is(all.Unlock(), mutex.ErrLost)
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
