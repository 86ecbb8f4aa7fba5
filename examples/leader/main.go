// Command leader demonstrates leader election. Run it in two terminals, stop the leader with ^C or kill -9, and watch the
// other process take over.
//
//	go run ./examples/leader
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/leader"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func main() {
	cache, _ := os.UserCacheDir() // if this fails, the file goes into the current directory
	path := flag.String("db", filepath.Join(cache, "leasehold-leader.db"), "SQLite file of the lock")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *path)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "leader:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	st, err := sqlite.Open(path)
	if err != nil {
		return err
	}
	defer st.Close()

	locks, err := mutex.New(st, mutex.Config{TTL: 3 * time.Second})
	if err != nil {
		return err
	}

	observer, err := leader.NewObserver(st, "leader")
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		me := fmt.Sprint("process ", os.Getpid()) // a service would give its address
		return leader.Run(ctx, locks, "leader", lead, mutex.WithMetadata(me))
	})

	for term, err := range observer.Changes(ctx) {
		switch {
		case err != nil:
			fmt.Println(err)
		case term.Owner == "":
			fmt.Println("nobody leads")
		default:
			fmt.Println("the leader is", term.Note, "since", term.Since.Local().Format(time.TimeOnly))
		}
	}

	return group.Wait()
}

// lead does what only the leader may do, until its context is canceled. A request that it has already sent can still
// arrive during the next term, so a real leader sends the token along, or writes in DoTx with mutex.WithJoin.
func lead(ctx context.Context) error {
	guard, _ := mutex.FromContext(ctx, "leader")
	fmt.Printf("process %d leads, term %d\n", os.Getpid(), guard.Token())
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			fmt.Printf("process %d still leads\n", os.Getpid())
		case <-ctx.Done():
			fmt.Println("stepped down:", context.Cause(ctx))
			return nil
		}
	}
}
