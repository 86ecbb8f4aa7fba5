package leasehold_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/mutex"
)

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	cfg := leasehold.Config{Mutex: mutex.Config{Logger: slog.Default()}}
	locks, err := leasehold.Open(ctx, "sqlite:"+filepath.Join(dir, "locks.db"), cfg) // or postgres://…
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	defer locks.Close(ctx)

	err = locks.Do(ctx, "invoice/42", func(context.Context) error {
		fmt.Println("one process at a time")
		return nil
	})
	fmt.Println(err)
	// Output:
	// one process at a time
	// <nil>
}
