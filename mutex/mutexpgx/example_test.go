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
