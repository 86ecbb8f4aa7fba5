// This program uses the packages as a user of the release does. It panics if a result differs. No lease in it expires,
// so a busy machine changes nothing.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	_ "modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// statusError is an application's own type of error.
type statusError struct{ error }

func (e *statusError) Unwrap() error { return e.error }

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	locks := must(mutex.New(memory.New(), mutex.Config{TTL: time.Hour}))
	db := must(sql.Open("sqlite", ":memory:"))

	unrelated := &statusError{errors.New("the balance is too low")}
	err := failAfterDeadline(locks, db, unrelated)
	check(err == unrelated, "an unrelated error stays unchanged", err)

	for _, interruption := range []error{sql.ErrTxDone, context.Canceled} {
		err := failAfterDeadline(locks, db, &statusError{interruption})
		check(errors.Is(err, context.DeadlineExceeded), "the error reports the deadline", err)
		check(!errors.Is(err, context.Canceled), "the error reports no cancellation", err)
		check(errors.As(err, new(*statusError)), "the error contains that of the function", err)
	}

	must(0, errors.Join(locks.Close(context.Background()), db.Close()))
}

// failAfterDeadline returns the error of a DoTx whose function returns cause after its deadline. The timeout grows until
// the machine is fast enough to begin the transaction.
func failAfterDeadline(locks *mutex.Client, db *sql.DB, cause error) (err error) {
	began := false
	for timeout := 50 * time.Millisecond; !began; timeout *= 2 {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err = locks.DoTx(ctx, db, "account/42", func(ctx context.Context, _ *sql.Tx) error {
			began = true
			<-ctx.Done()
			return cause
		})
		cancel()
	}
	return err
}

func must[T any](value T, err error) T {
	check(err == nil, "the call succeeds", err)
	return value
}

func check(ok bool, want string, err error) {
	if !ok {
		panic(fmt.Sprintf("got the error %v, want that %s", err, want))
	}
}
