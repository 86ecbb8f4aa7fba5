// Command worker is a worker loop with a graceful shutdown. Several processes work through one list, one item at a
// time, under a lock in a SQLite file. Run it twice at once:
//
//	go run ./examples/worker & go run ./examples/worker; wait
//
// The list is a file with a number in it. Nothing but the lock protects it: two processes that held the lock together
// would take the same item.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func main() {
	defaultDir := filepath.Join(os.TempDir(), fmt.Sprint("leasehold-worker-", os.Getuid()))
	dir := flag.String("dir", defaultDir, "directory for the lock file and the list; the next run continues the list")
	items := flag.Int("items", 10, "how many items this process takes")
	workers := flag.Int("workers", 2, "workers in this process")
	work := flag.Duration("work", 300*time.Millisecond, "how long an item takes")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *dir, *items, *workers, *work)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir string, items, workers int, work time.Duration) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	st, err := sqlite.Open(filepath.Join(dir, "locks.db"))
	if err != nil {
		return err
	}
	defer st.Close()

	locks, err := mutex.New(st, mutex.Config{TTL: 5 * time.Second})
	if err != nil {
		return err
	}

	todo := make(chan struct{}, items)
	for range items {
		todo <- struct{}{}
	}
	close(todo)

	group, stopping := errgroup.WithContext(ctx)
	for n := range workers {
		group.Go(func() error {
			for range todo {
				// A signal interrupts the wait for the lock, but not an item that is in progress, because
				// WithoutCancel gives the work a context that the signal does not cancel.
				err := locks.Do(stopping, "list", func(ctx context.Context) error {
					return takeOne(ctx, filepath.Join(dir, "list"), n, work)
				}, mutex.WithoutCancel())
				if err != nil {
					return err
				}
			}

			return nil
		})
	}

	err = group.Wait()
	if errors.Is(err, context.Canceled) {
		fmt.Println("stopped by a signal; no item is half done")
		err = nil
	}

	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()

	return errors.Join(err, locks.Close(closing))
}

// takeOne processes the next item of the list. The caller must hold the lock.
func takeOne(ctx context.Context, list string, worker int, work time.Duration) error {
	last, err := os.ReadFile(list)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	number := 0
	if text := strings.TrimSpace(string(last)); text != "" {
		number, err = strconv.Atoi(text)
		if err != nil {
			return err
		}
	}

	number++
	select {
	case <-time.After(work):
	case <-ctx.Done():
		return context.Cause(ctx) // the lock is lost, so nothing may be written
	}
	if err := os.WriteFile(list, []byte(strconv.Itoa(number)), 0o600); err != nil {
		return err
	}

	guard, _ := mutex.FromContext(ctx, "list")
	fmt.Printf("process %d, worker %d: did item %d (token %d)\n", os.Getpid(), worker, number, guard.Token())
	return nil
}
