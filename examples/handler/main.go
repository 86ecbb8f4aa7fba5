// Command handler is an HTTP service for bank accounts. Across all its instances, only one request at a time pays from a
// given account. The handler is in bank.go.
//
//	go run ./examples/handler
//	curl -X POST 'localhost:8080/accounts/42/deposit?cents=500'
//	curl -X POST 'localhost:8080/accounts/42/pay?cents=120'
//
// The accounts and their locks are kept in the SQLite file accounts.db. To run instances on several machines, pass the
// connection string of a server:
//
//	go run ./examples/handler -db 'sqlserver://USER:PASSWORD@HOST?database=NAME&encrypt=true'
//	go run ./examples/handler -db postgres://USER:PASSWORD@HOST/DATABASE
//	go run ./examples/handler -db mysql://USER:PASSWORD@HOST/DATABASE
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/aaravsoft/leasehold"
	"github.com/aaravsoft/leasehold/mutex"
)

func main() {
	addr := flag.String("addr", "localhost:8080", "address to listen on")
	database := flag.String("db", "sqlite:accounts.db",
		"connection string of the database for the accounts and their locks")
	flag.Parse()
	if err := run(*addr, *database); err != nil {
		log.Fatal(err)
	}
}

func run(addr, database string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	// Open the locks first, because leasehold must be the one that creates an SQLite file.
	locks, err := leasehold.Open(ctx, database, leasehold.Config{Mutex: mutex.Config{Logger: slog.Default()}})
	if err != nil {
		return err
	}

	// Close cancels the requests that outlasted Shutdown, and waits for their locks, so it needs a timeout of its own.
	defer func() { err = errors.Join(err, within(5*time.Second, locks.Close)) }()

	mutex.SetDefault(locks)

	bank, err := openBank(ctx, locks, database)
	if err != nil {
		return err
	}
	defer bank.db.Close()

	slog.Info("starting the server", "addr", addr)
	server := &http.Server{Addr: addr, Handler: bank.routes(), ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return within(10*time.Second, server.Shutdown)
	}
}

func within(limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return f(ctx)
}

// openBank connects to the database and creates the table, under a lock because instances may start at the same time.
func openBank(ctx context.Context, locks *mutex.Client, database string) (*bank, error) {
	db, statements, err := openDB(locks.Store(), database)
	if err != nil {
		return nil, err
	}

	// Without the option, a signal would free the lock while the server is still running the statement.
	err = locks.Do(ctx, "migrations", func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, statements.create)
		return err
	}, mutex.WithoutCancel())
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	return &bank{db: db, sql: statements, wait: 2 * time.Second, verify: askFraudService}, nil
}

// askFraudService stands in for a call to another service. A transaction should not stay open during such a call, so it
// is the lock that keeps other payments out in the meantime.
func askFraudService(ctx context.Context, _ int64) error {
	select {
	case <-time.After(100 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
