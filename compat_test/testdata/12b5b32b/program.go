// This program uses the packages as a user of the release does. It panics if a result differs. No lease in it expires,
// so a busy machine changes nothing.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var ctx = context.Background()

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	database := memory.New()
	first, neighbor, stranger := client(database), client(database), client(memory.New())

	joinOwnGuard(first, stranger)
	readUnderWriter(first, stranger, nil)
	readUnderWriter(first, neighbor, mutex.ErrNested)

	is(errors.Join(first.Close(ctx), neighbor.Close(ctx), stranger.Close(ctx)), nil)
}

func client(st store.Store) *mutex.Client { return must(mutex.New(st, mutex.Config{TTL: time.Hour})) }

// joinOwnGuard checks that a client joins its own guard, although a guard of the same name in another database is nearer.
func joinOwnGuard(first, second *mutex.Client) {
	outer := must(first.Lock(ctx, "tenant"))
	inner := must(second.Lock(outer.Context(), "tenant"))
	joined := must(first.TryLock(inner.Context(), "tenant", mutex.WithJoin()))
	if joined.Owner() != outer.Owner() {
		panic("the call has not joined the guard of its own client")
	}

	is(joined.Unlock(), nil)
	is(inner.Unlock(), nil)
	is(outer.Unlock(), nil)
}

// readUnderWriter checks the result of a Read inside another client's Write of the same name.
func readUnderWriter(writer, reader *mutex.Client, want error) {
	err := writer.RWLock("catalog", 2).Write(ctx, func(ctx context.Context) error {
		return reader.RWLock("catalog", 2).Read(ctx, context.Cause)
	})
	is(err, want)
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
