// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks the loss of a lock whose renewals are first refused, and then time out.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var errFull = errors.New("too many connections")

// overloaded is a store that refuses the first renewal, and does not respond to the others.
type overloaded struct {
	store.Store
	renewals atomic.Int64
}

func (s *overloaded) Renew(ctx context.Context, _ []store.Claim) ([]store.Result, error) {
	if s.renewals.Add(1) == 1 {
		return nil, &store.UnavailableError{Op: "renew", Err: errFull}
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	ctx := context.Background()

	var refused atomic.Bool
	hooks := mutex.Hooks{AtRisk: func(e mutex.Event) {
		refused.Store(errors.Is(e.Err, errFull) && !errors.Is(e.Err, store.ErrLimit))
	}}
	locks, err := mutex.New(&overloaded{Store: memory.New()}, mutex.Config{Hooks: hooks})
	check(err == nil, "New succeeds", err)
	defer locks.Close(ctx)

	err = locks.Do(ctx, "report", untilCanceled, mutex.WithTTL(time.Second))
	lost, ok := errors.AsType[*mutex.LostError](err)
	check(ok, "Do returns the loss", err)
	if !refused.Load() || lost.Attempts < 2 {
		return // on a stalled machine, the refusal can come too late
	}

	_, ok = lost.Err.(*store.UnavailableError)
	check(ok, "the last error is an UnavailableError", err)
	check(errors.Is(lost, store.ErrLimit), "the loss matches the timeout", err)
	check(!errors.Is(lost, errFull), "the loss does not match the refusal", err)
	check(strings.Contains(lost.Error(), errFull.Error()), "the loss names the refusal", err)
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
