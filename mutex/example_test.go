package mutex_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// newClient returns a client whose locks are kept in memory. A real program uses a store such as store/postgres.
func newClient() *mutex.Client {
	locks, err := mutex.New(memory.New(), mutex.Config{Instance: "example"})
	if err != nil {
		log.Fatal(err)
	}
	return locks
}

// Two instances of a service share a database. While one of them works on an invoice, the other cannot.
func Example() {
	ctx := context.Background()
	database := memory.New() // in production, use a store such as store/postgres
	web1, err := mutex.New(database, mutex.Config{})
	if err != nil {
		log.Fatal(err)
	}
	web2, err := mutex.New(database, mutex.Config{})
	if err != nil {
		log.Fatal(err)
	}

	guard, err := web1.Lock(ctx, "invoice/42")
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()
	fmt.Println("web1 works on the invoice")

	if _, err := web2.TryLock(ctx, "invoice/42"); errors.Is(err, mutex.ErrHeld) {
		fmt.Println("web2 has to try again later")
	}
	// Output:
	// web1 works on the invoice
	// web2 has to try again later
}

func ExampleNew() {
	st := memory.New() // in production, use a store such as store/postgres
	locks, err := mutex.New(st, mutex.Config{
		TTL:    time.Minute, // survives longer outages than the default of 30 s
		Logger: slog.Default(),
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(locks.Close(context.Background()))
	// Output: <nil>
}

// New rejects settings that contradict each other, and says what is allowed.
func ExampleNew_invalid() {
	_, err := mutex.New(memory.New(), mutex.Config{TTL: 3 * time.Second, Renew: 3 * time.Second})
	fmt.Println(errors.Is(err, mutex.ErrInvalid))
	fmt.Println(err)
	// Output:
	// true
	// mutex: invalid Config: Renew 3s leaves no time to retry a failed renewal within TTL 3s − Margin 300ms = 2.7s; Renew may be 1.636s at most
}

func ExampleClient_Do() {
	locks := newClient()
	err := locks.Do(context.Background(), "invoice/42", func(ctx context.Context) error {
		fmt.Println("verifying the invoice") // pass ctx to every call; to write to the database, use DoTx
		return ctx.Err()
	}, mutex.WithWait(time.Second))

	switch {
	case errors.Is(err, mutex.ErrHeld):
		fmt.Println("another process is working on the invoice")
	case errors.Is(err, mutex.ErrLost):
		fmt.Println("the lock was lost, so the work may be incomplete")
	case err != nil:
		fmt.Println("failed:", err)
	default:
		fmt.Println("done")
	}
	// Output:
	// verifying the invoice
	// done
}

func ExampleClient_Lock() {
	locks := newClient()
	guard, err := locks.Lock(context.Background(), "invoice/42")
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()

	work := func(ctx context.Context) error { return ctx.Err() }
	err = work(guard.Context())

	// The work's error does not say whether the lock was lost, so ask the guard.
	if lost := guard.Err(); errors.Is(lost, mutex.ErrLost) {
		err = lost
	}
	fmt.Println(err)
	// Output: <nil>
}

// If the lock is held, the error says who holds it.
func ExampleClient_TryLock() {
	locks := newClient()
	first, err := locks.TryLock(context.Background(), "import", mutex.WithMetadata("prices.csv"))
	if err != nil {
		log.Fatal(err)
	}
	defer first.Unlock()

	_, err = locks.TryLock(context.Background(), "import")
	if held, ok := errors.AsType[*mutex.HeldError](err); ok {
		fmt.Println("already importing", held.Lease.Metadata)
		fmt.Println("held by the first guard:", held.Lease.Owner == first.Owner())
	}
	// Output:
	// already importing prices.csv
	// held by the first guard: true
}

// The locks and the data must be in the same database. Package store/sqlite has a complete program.
func ExampleClient_DoTx() {
	var (
		locks *mutex.Client // the application's client
		db    *sql.DB       // the application's pool
	)
	err := locks.DoTx(context.Background(), db, "invoice/42", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (42)")
		return err
	})
	switch {
	case errors.Is(err, mutex.ErrUnclear):
		fmt.Println("the outcome is unknown, so look for the payment before you retry")
	case err != nil:
		fmt.Println("rolled back:", err)
	default:
		fmt.Println("committed")
	}
}

func ExampleClient_Holder() {
	locks := newClient()
	guard, err := locks.Lock(context.Background(), "import", mutex.WithMetadata("prices.csv"))
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()

	lease, held, err := locks.Holder(context.Background(), "import") // works from any process
	fmt.Println(held, lease.Metadata, err)
	// Output: true prices.csv <nil>
}

func ExampleClient_Health() {
	health := newClient().Health(context.Background())
	fmt.Printf("store: %v, held: %d, at risk: %d\n", health.Store, health.Held, health.AtRisk)
	// Output: store: <nil>, held: 0, at risk: 0
}

// Close cancels the work that holds a lock, and waits until that work has unlocked.
func ExampleClient_Close() {
	locks := newClient()
	guard, err := locks.Lock(context.Background(), "consumer")
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		defer guard.Unlock()
		<-guard.Context().Done() // the work runs until its context is canceled
	}()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	fmt.Println(locks.Close(ctx))

	_, err = locks.Lock(context.Background(), "consumer")
	fmt.Println(errors.Is(err, mutex.ErrClosed))
	// Output:
	// <nil>
	// true
}

func ExampleWithWait() {
	locks := newClient()
	guard, err := locks.Lock(context.Background(), "report")
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()

	_, err = locks.Lock(context.Background(), "report", mutex.WithWait(10*time.Millisecond))
	fmt.Println("still held after the wait:", errors.Is(err, mutex.ErrHeld))
	fmt.Println("a context has expired:", errors.Is(err, context.DeadlineExceeded))
	// Output:
	// still held after the wait: true
	// a context has expired: false
}

func ExampleWithMaxHold() {
	locks := newClient()
	_ = locks.Do(context.Background(), "report", func(ctx context.Context) error {
		<-ctx.Done() // work that would otherwise never finish
		fmt.Println("the work was canceled")
		return ctx.Err()
	}, mutex.WithMaxHold(10*time.Millisecond))
	// Output: the work was canceled
}

// A shutdown signal should interrupt the wait for a lock, but not work that has already begun.
func ExampleWithoutCancel() {
	locks := newClient()
	running, shutDown := context.WithCancel(context.Background())
	defer shutDown()

	guard, err := locks.Lock(running, "payment/7", mutex.WithoutCancel())
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()

	shutDown()
	fmt.Println("the work may continue:", guard.Context().Err() == nil)
	// Output: the work may continue: true
}

// With WithJoin, a function works whether or not its caller already holds the lock.
func ExampleWithJoin() {
	locks := newClient()
	debit := func(ctx context.Context) error {
		return locks.Do(ctx, "account/7", func(context.Context) error { return nil }, mutex.WithJoin())
	}
	fmt.Println("on its own:", debit(context.Background()))
	fmt.Println("under the lock:", locks.Do(context.Background(), "account/7", debit))
	// Output:
	// on its own: <nil>
	// under the lock: <nil>
}

// A function that runs inside Do finds its guard through the context, here to read the fencing token.
func ExampleFromContext() {
	locks := newClient()
	upload := func(ctx context.Context) error {
		guard, ok := mutex.FromContext(ctx, "report")
		if !ok {
			return errors.New("upload must be called under the lock")
		}
		fmt.Println("has a fencing token:", guard.Token() > 0)
		return nil
	}
	fmt.Println(locks.Do(context.Background(), "report", upload))
	// Output:
	// has a fencing token: true
	// <nil>
}

func ExampleSetDefault() {
	mutex.SetDefault(newClient()) // once, when the program starts
	defer mutex.SetDefault(nil)

	guard, err := mutex.Lock(context.Background(), "invoice/42")
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()
	fmt.Println("holding", guard.Name())
	// Output: holding invoice/42
}

func ExampleHooks() {
	locks, err := mutex.New(memory.New(), mutex.Config{Hooks: mutex.Hooks{
		Acquired: func(e mutex.Event) { fmt.Println("acquired", e.Name) },
		Lost:     func(e mutex.Event) { fmt.Println("lost", e.Name, e.Reason) },
		Released: func(e mutex.Event) { fmt.Println("released", e.Name) },
	}})
	if err != nil {
		log.Fatal(err)
	}
	_ = locks.Do(context.Background(), "invoice/42", func(context.Context) error { return nil })
	_ = locks.Close(context.Background()) // waits for the hooks, which run on another goroutine
	// Output:
	// acquired invoice/42
	// released invoice/42
}
