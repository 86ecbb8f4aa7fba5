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

// dailyAt is a schedule that is due every day at a full hour in UTC. A real program would parse a cron expression instead,
// such as "CRON_TZ=UTC 0 3 * * *".
type dailyAt int

func (hour dailyAt) Next(t time.Time) time.Time {
	year, month, day := t.UTC().Date()
	today := time.Date(year, month, day, int(hour), 0, 0, 0, time.UTC)
	if today.After(t) {
		return today
	}
	return today.AddDate(0, 0, 1)
}

// The scheduler of every instance calls OncePerTick, but only one instance sends the report of each day.
func ExampleClient_OncePerTick() {
	database := memory.New() // shared by all instances
	for _, instance := range []string{"web1", "web2"} {
		locks, err := mutex.New(database, mutex.Config{Instance: instance})
		if err != nil {
			log.Fatal(err)
		}
		ran, err := locks.OncePerTick(context.Background(), "daily report", dailyAt(3), func(ctx context.Context) error {
			tick, _ := mutex.TickFromContext(ctx)
			fmt.Println(instance, "sends the report that was due at", tick.Format("15:04"))
			return nil
		})
		fmt.Println(instance, ran, err)
		_ = locks.Close(context.Background())
	}
	// Output:
	// web1 sends the report that was due at 03:00
	// web1 true <nil>
	// web2 false <nil>
}

// Every instance notices that the disk is full, but only one of them sends an alert in each hour.
func ExampleClient_Once() {
	database := memory.New() // shared by all instances
	for _, instance := range []string{"web1", "web2"} {
		locks, err := mutex.New(database, mutex.Config{Instance: instance})
		if err != nil {
			log.Fatal(err)
		}
		ran, err := locks.Once(context.Background(), "disk alert", time.Hour, func(context.Context) error {
			fmt.Println(instance, "sends the alert")
			return nil
		})
		fmt.Println(instance, ran, err)
		_ = locks.Close(context.Background())
	}
	// Output:
	// web1 sends the alert
	// web1 true <nil>
	// web2 false <nil>
}

// A failed run gives its tick up, so the job can be retried. A successful run keeps the tick.
func ExampleWithReopenOnFailure() {
	locks := newClient()
	defer locks.Close(context.Background())
	for _, result := range []error{errors.New("the mail server is down"), nil, nil} {
		report := func(context.Context) error { return result }
		fmt.Println(locks.OncePerTick(context.Background(), "daily report", dailyAt(3), report, mutex.WithReopenOnFailure()))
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
	_, _ = worker.OncePerTick(ctx, "daily report", dailyAt(3), func(context.Context) error {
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
	ran, _ := locks.OncePerTick(ctx, "daily report", dailyAt(3), report)
	fmt.Println("ran during the pause:", ran)

	if err := locks.Resume(ctx, "daily report"); err != nil {
		log.Fatal(err)
	}
	ran, _ = locks.OncePerTick(ctx, "daily report", dailyAt(3), report)
	fmt.Println("ran after the pause:", ran)
	// Output:
	// ran during the pause: false
	// ran after the pause: true
}
