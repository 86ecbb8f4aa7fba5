package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)

	leases, err := sqlite.Open(filepath.Join(dir, "leases.db"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer leases.Close()

	ctx := context.Background()
	mine := store.Claim{Name: "nightly-report", Owner: store.NewOwner("host:1"), TTL: 30 * time.Second}
	lease, err := leases.Acquire(ctx, mine)
	fmt.Println(lease.Name, err)

	theirs := store.Claim{Name: "nightly-report", Owner: store.NewOwner("host:2"), TTL: 30 * time.Second}
	_, err = leases.Acquire(ctx, theirs)
	fmt.Println("held:", errors.Is(err, store.ErrHeld))

	results, err := leases.Release(ctx, []store.Claim{mine})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("released:", results[0].Err == nil)
	// Output:
	// nightly-report <nil>
	// held: true
	// released: true
}

// The locks and the data must be in the same database. This example uses one SQLite file for both.
func Example_transaction() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "app.db")

	st, err := sqlite.Open(path)
	if err != nil {
		log.Fatal(err)
	}
	locks, err := mutex.New(st, mutex.Config{CloseStore: true})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(ctx)

	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(5000)&_time_format=sqlite")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "CREATE TABLE payments (invoice INTEGER)"); err != nil {
		log.Fatal(err)
	}

	err = locks.DoTx(ctx, db, "invoice/42", func(ctx context.Context, tx *sql.Tx) error {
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
	// Output: committed
}
