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

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/mutex"
)

var (
	ctx     = context.Background()
	errWork = errors.New("the work has failed")
	config  = mutex.Config{TTL: time.Hour}
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	dir := must(os.MkdirTemp("", "released"))
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "locks.db")
	locks := must(leasehold.Open(ctx, "sqlite:"+file, leasehold.Config{Mutex: config}))
	other := must(leasehold.Open(ctx, "sqlite:"+file, leasehold.Config{Mutex: config}))
	borrow(locks, other)
	adopt(locks, other)
	rejections(locks)
	isolation(locks, file)
	is(errors.Join(locks.Close(ctx), other.Close(ctx)), nil)
}

func borrow(locks, other *mutex.Client) {
	g := must(locks.Lock(ctx, "deploy", mutex.WithMetadata("by ann")))
	handle := must(locks.Detach(g, time.Hour))
	is(g.Context().Err(), context.Canceled)
	is(g.Unlock(), nil)
	equal(must(handle.Name()), "deploy")
	_, err := other.TryLock(ctx, "deploy")
	is(err, mutex.ErrHeld)
	is(other.Extend(ctx, " "+handle+"\n"), nil)

	step := must(other.Borrow(ctx, handle))
	equal(step.Token() > g.Token(), true)
	is(locks.Release(ctx, handle), mutex.ErrHeld)
	_, err = locks.Borrow(ctx, handle, mutex.WithWait(0))
	is(err, mutex.ErrHeld)
	is(step.Do(func(context.Context) error { return errWork }), errWork)

	row, held, err := locks.Holder(ctx, "deploy")
	is(err, nil)
	equal(held, true)
	equal(row.Metadata, "by ann")
	is(other.Release(ctx, handle), nil)
	is(other.Release(ctx, handle), mutex.ErrLost)
	is(other.Extend(ctx, handle), mutex.ErrLost)
}

func adopt(locks, other *mutex.Client) {
	handle := must(locks.Detach(must(locks.Counted("export", 1).Lock(ctx)), time.Hour))
	g := must(other.Adopt(ctx, handle))
	_, err := locks.Adopt(ctx, handle)
	is(err, mutex.ErrLost)
	equal(mutex.IsLockError(err), true)
	is(g.Unlock(), nil)
	is(must(locks.TryLock(ctx, "export")).Unlock(), nil)
}

func rejections(locks *mutex.Client) {
	is(locks.Extend(ctx, "lh1_damaged"), mutex.ErrInvalid)
	equal(mutex.IsLockError(errWork), false)
	g := must(locks.Lock(ctx, "report", mutex.WithMinHold(time.Hour)))
	_, err := locks.Detach(g, time.Hour)
	is(err, mutex.ErrInvalid)
	is(g.Context().Err(), nil)
	is(g.Unlock(), nil)
}

func isolation(locks *mutex.Client, file string) {
	db := must(sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)"))
	defer db.Close()
	must(db.Exec(`CREATE TABLE payments (amount INTEGER)`))
	pay := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO payments VALUES (5)`)
		return err
	}
	is(locks.DoTx(ctx, db, "payments", pay, mutex.WithIsolation(sql.LevelSerializable)), nil)
	is(locks.DoTx(ctx, db, "payments", pay, mutex.WithIsolation(99)), mutex.ErrInvalid)
	var sum int
	is(db.QueryRow(`SELECT sum(amount) FROM payments`).Scan(&sum), nil)
	equal(sum, 5)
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
