package mutexpgx_test

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexpgx"
)

func ExampleDoTx() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	err = mutexpgx.DoTx(ctx, mutex.Default(), pool, "account/42", func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "UPDATE accounts SET cents = cents - 100 WHERE id = 42")
		return err
	})
	switch {
	case errors.Is(err, mutex.ErrUnclear):
		log.Print("the payment may have committed: check before you retry it")
	case err != nil:
		log.Print("the payment was rolled back: ", err)
	}
}

func ExampleDoTxUnder() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	guard, err := mutex.Lock(ctx, "invoice/42")
	if err != nil {
		log.Fatal(err)
	}
	defer guard.Unlock()

	// Work that needs the lock but no transaction goes here, with guard.Context().

	err = mutexpgx.DoTxUnder(guard, pool, func(ctx context.Context, tx pgx.Tx) error { // commits, and then unlocks
		_, err := tx.Exec(ctx, "UPDATE invoices SET paid = 1 WHERE id = 42")
		return err
	})
	if err != nil {
		log.Print(err)
	}
}
