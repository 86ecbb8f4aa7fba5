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

// testTwoInstances pays on a second instance while the first one is still paying.
func testTwoInstances(t *testing.T) {
	kit := mutextest.New(t, mutex.Config{})
	second, err := mutex.New(kit.Client.Store(), mutex.Config{NoBreaker: true})
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close(context.Background())

	err = pay(t.Context(), kit.Client, func(context.Context) {
		err := pay(t.Context(), second, func(context.Context) { t.Error("charged twice") })
		if !errors.Is(err, mutex.ErrHeld) {
			t.Errorf("got %v, want ErrHeld", err)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// A second instance of your service is another client on the kit's store. Outage and Lose apply to both clients.
func Example_secondInstance() {
	_ = testTwoInstances // in your code it is TestTwoInstances
}

// testFullSemaphore occupies every slot before the code under test asks for one.
func testFullSemaphore(t *testing.T) {
	const limit = 3
	vendor := mutextest.New(t, mutex.Config{}).Client.Counted("vendor", limit)
	for range limit {
		slot, err := vendor.Lock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer slot.Unlock()
	}

	err := vendor.Do(t.Context(), func(context.Context) error {
		return errors.New("called without a slot")
	}, mutex.WithWait(10*time.Millisecond))
	if !errors.Is(err, mutex.ErrHeld) {
		t.Errorf("got %v, want ErrHeld", err)
	}
}

// Hold occupies only the first slot of a semaphore. To fill the semaphore, lock it once for each slot.
func Example_fullSemaphore() {
	_ = testFullSemaphore // in your code it is TestFullSemaphore
}
