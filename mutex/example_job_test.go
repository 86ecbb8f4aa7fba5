package mutex_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// The scheduler of every instance fires at the same time, but only one instance sends the report.
func ExampleClient_Once() {
	database := memory.New() // shared by all instances
	for _, instance := range []string{"web1", "web2"} {
		locks, err := mutex.New(database, mutex.Config{Instance: instance})
		if err != nil {
			log.Fatal(err)
		}
		ran, err := locks.Once(context.Background(), "daily report", 4*time.Hour, func(context.Context) error {
			fmt.Println(instance, "sends the report")
			return nil
		})
		fmt.Println(instance, ran, err)
		_ = locks.Close(context.Background())
	}
	// Output:
	// web1 sends the report
	// web1 true <nil>
	// web2 false <nil>
}

// A failed run releases the name early, so the job can be retried. A successful run keeps the name locked.
func ExampleWithReopenOnFailure() {
	locks := newClient()
	defer locks.Close(context.Background())
	for _, result := range []error{errors.New("the mail server is down"), nil, nil} {
		report := func(context.Context) error { return result }
		fmt.Println(locks.Once(context.Background(), "daily report", 4*time.Hour, report, mutex.WithReopenOnFailure()))
	}
	// Output:
	// true the mail server is down
	// true <nil>
	// false <nil>
}

// One process runs a job and exits. Another one finds out later how the run ended.
func ExampleClient_History() {
	ctx := context.Background()
	database := memory.New()

	worker, err := mutex.New(database, mutex.Config{})
	if err != nil {
		log.Fatal(err)
	}
	_, _ = worker.Once(ctx, "daily report", 4*time.Hour, func(context.Context) error {
		return errors.New("the mail server is down")
	})
	_ = worker.Close(ctx)

	monitor, err := mutex.New(database, mutex.Config{})
	if err != nil {
		log.Fatal(err)
	}
	runs, err := monitor.History(ctx, "daily report")
	if err != nil {
		log.Fatal(err)
	}
	for _, run := range runs {
		fmt.Printf("%s: %s\n", run.Outcome, run.Detail)
	}
	// Output: failed: the mail server is down
}

func ExampleClient_Pause() {
	ctx := context.Background()
	locks := newClient()
	defer locks.Close(ctx)
	report := func(context.Context) error { return nil }

	if err := locks.Pause(ctx, "daily report", 72*time.Hour, "moving the archive"); err != nil {
		log.Fatal(err)
	}
	ran, _ := locks.Once(ctx, "daily report", 4*time.Hour, report)
	fmt.Println("ran during the pause:", ran)

	if err := locks.Resume(ctx, "daily report"); err != nil {
		log.Fatal(err)
	}
	ran, _ = locks.Once(ctx, "daily report", 4*time.Hour, report)
	fmt.Println("ran after the pause:", ran)
	// Output:
	// ran during the pause: false
	// ran after the pause: true
}
