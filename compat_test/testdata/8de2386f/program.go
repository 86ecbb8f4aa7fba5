// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks the errors on which a handler depends when its work is canceled.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	ctx := context.Background()

	locks, err := mutex.New(memory.New(), mutex.Config{})
	check(err == nil, "New succeeds", err)
	defer locks.Close(ctx)

	err = locks.Do(ctx, "report", untilCanceled, mutex.WithMaxHold(10*time.Millisecond))
	check(err == context.Canceled, "Do returns the error of the work unchanged", err)

	refusal := errors.New("too many connections")
	timeout := &store.UnavailableError{Op: "renew", Err: store.ErrLimit}
	g, control := guard.New(ctx, guard.Grant{Name: "report", Sent: guard.Now(), TTL: time.Second})
	control.Report(guard.Now(), refusal)
	control.Report(guard.Now(), timeout)

	err = g.Do(untilCanceled)
	lost, ok := err.(*mutex.LostError)
	check(ok, "Do returns the loss", err)
	if lost.Attempts == 2 { // on a stalled machine, the lock can be lost sooner
		check(lost.Err == timeout, "the loss has the last error", err)
		check(!errors.Is(err, refusal), "the loss matches no earlier error", err)
	}
}

func untilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func check(ok bool, want string, err error) {
	if !ok {
		panic(fmt.Sprintf("got the error %v, want that %s", err, want))
	}
}
