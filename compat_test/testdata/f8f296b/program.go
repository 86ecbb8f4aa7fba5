// This program uses the packages as a user of the release does. It panics if a result differs. No lease in it expires,
// so a busy machine changes nothing.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

var ctx = context.Background()

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	dir := must(os.MkdirTemp("", "released"))
	defer os.RemoveAll(dir)
	st := must(sqlite.Open(filepath.Join(dir, "locks.db")))
	locks := must(mutex.New(st, mutex.Config{TTL: time.Hour, Instance: "web1", MaxInFlight: 4}))
	other := must(mutex.New(st, mutex.Config{TTL: time.Hour, Instance: "web2"}))

	owners(locks, other)
	contexts(locks)
	diagnose(st)
	is(errors.Join(locks.Close(ctx), other.Close(ctx), st.Close()), nil)
}

// owners checks that a detached lock names the instance that has taken it, also after another one has borrowed it.
func owners(locks, other *mutex.Client) {
	heldBy := func(state, instance string) {
		row, _, err := locks.Holder(ctx, "deploy")
		is(err, nil)
		parts := strings.Split(row.Owner, "/")
		equal(parts[0], state)
		equal(parts[2], instance)
	}
	handle := must(locks.Detach(must(locks.Lock(ctx, "deploy")), time.Hour))
	heldBy("detached", "web1")

	step := must(other.Borrow(ctx, handle))
	heldBy("borrowed", "web2")

	is(step.Unlock(), nil)
	heldBy("detached", "web1")
	is(other.Release(ctx, handle), nil)
}

// contexts checks that the work is canceled with its caller, unless it has another parent.
func contexts(locks *mutex.Client) {
	caller, leave := context.WithCancel(ctx)
	follows := must(locks.Lock(caller, "a"))
	outlives := must(locks.Lock(caller, "b", mutex.WithParent(ctx)))
	leave()

	is(follows.Context().Err(), context.Canceled)
	is(outlives.Context().Err(), nil)
	is(errors.Join(follows.Unlock(), outlives.Unlock()), nil)
}

func diagnose(st *sqlite.Store) {
	findings := st.DiagnoseReadOnly(ctx)
	equal(len(findings) > 0, true)
	for _, finding := range findings {
		equal(finding.Problem, false)
	}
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
