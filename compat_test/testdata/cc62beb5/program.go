// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks that a test can inspect every field of a LostError, as go-cmp does.
package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// unreachable is a store that fails every renewal.
type unreachable struct{ store.Store }

func (unreachable) Renew(context.Context, []store.Claim) ([]store.Result, error) {
	return nil, &store.UnavailableError{Op: "renew", Err: errors.New("connection refused")}
}

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	ctx := context.Background()

	locks, err := mutex.New(unreachable{memory.New()}, mutex.Config{})
	check(err == nil, "New succeeds", err)
	defer locks.Close(ctx)

	err = locks.Do(ctx, "report", untilCanceled, mutex.WithTTL(time.Second))
	lost, ok := errors.AsType[*mutex.LostError](err)
	check(ok, "Do returns the loss", err)
	check(lost.Name == "report", "the loss names the lock", err)

	for field := range reflect.TypeOf(*lost).Fields() {
		check(field.IsExported(), "the field "+field.Name+" is exported", err)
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
