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
	"github.com/aaravsoft/leasehold/store/sqlite"
)

var ctx = context.Background()

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	dir := must(os.MkdirTemp("", "released"))
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "app.db")
	locks := must(mutex.New(must(sqlite.Open(path)), mutex.Config{TTL: time.Hour, CloseStore: true}))
	db := must(sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(60000)"))
	must(db.Exec("CREATE TABLE payments (cents INTEGER)"))

	outliveTheCaller(locks, db)
	ownError(locks, db)

	var payments int
	is(db.QueryRow("SELECT count(*) FROM payments").Scan(&payments), nil)
	equal(payments, 1)
	is(errors.Join(db.Close(), locks.Close(ctx)), nil)
}

func pay(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (100)")
	return err
}

// outliveTheCaller checks that DoTx commits after its caller has left, and that it unlocks.
func outliveTheCaller(locks *mutex.Client, db *sql.DB) {
	caller, leave := context.WithCancel(ctx)
	guard := must(locks.Lock(caller, "invoice", mutex.WithoutCancel()))
	leave()

	is(guard.DoTx(db, pay), nil)
	equal(guard.Err(), mutex.ErrUnlocked)
	is(guard.DoTx(db, pay), context.Canceled)
	is(guard.Fence(ctx, nil), mutex.ErrInvalid)
	is(guard.Fence(ctx, nil), mutex.ErrUnlocked)
	is(guard.Unlock(), nil)
}

// ownError checks that DoTx returns the function's error unchanged, even if the caller has left.
func ownError(locks *mutex.Client, db *sql.DB) {
	declined := errors.New("declined")
	caller, leave := context.WithCancel(ctx)
	defer leave()

	err := locks.DoTx(caller, db, "invoice", func(ctx context.Context, tx *sql.Tx) error {
		is(pay(ctx, tx), nil)
		leave()
		return declined
	})
	equal(err, declined)
	equal(mutex.IsLockError(err), false)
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
