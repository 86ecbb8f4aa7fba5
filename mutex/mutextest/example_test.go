package mutextest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// pay is the code under test.
func pay(ctx context.Context, locks *mutex.Client, charge func(context.Context)) error {
	return locks.Do(ctx, "account/42", func(ctx context.Context) error {
		charge(ctx)
		return nil
	}, mutex.WithWait(10*time.Millisecond))
}

// testPay tries the three things that can go wrong with a lock.
func testPay(t *testing.T) {
	kit := mutextest.New(t, mutex.Config{})
	expect := func(want error, charge func(context.Context)) {
		if err := pay(t.Context(), kit.Client, charge); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	mustNotCharge := func(context.Context) { t.Error("charged without the lock") }

	expect(mutex.ErrLost, func(context.Context) { kit.Lose("account/42") })

	release := kit.Hold("account/42")
	expect(mutex.ErrHeld, mustNotCharge)
	release()

	kit.Outage()
	expect(mutex.ErrUnavailable, mustNotCharge)
}

func Example() {
	_ = testPay // in your code it is TestPay, and "go test" calls it
}
