package postgres_test

import (
	"context"
	"log"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/postgres"
)

func ExampleOpen() {
	// An application that shares this string needs target_session_attrs to find the primary.
	const dsn = "postgres://app@a,b,c/name?sslmode=verify-full&target_session_attrs=read-write"
	st, err := postgres.Open(dsn, postgres.Config{
		// Every node that can become primary. Without them, a failover that loses commits can lose locks.
		// They inherit nothing from the string above, so each repeats sslmode.
		Replicas: []string{
			"postgres://app@a/name?sslmode=verify-full",
			"postgres://app@b/name?sslmode=verify-full",
			"postgres://app@c/name?sslmode=verify-full",
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := st.EnsureSchema(context.Background()); err != nil {
		log.Fatal(err)
	}
	locks, err := mutex.New(st, mutex.Config{Logger: slog.Default(), CloseStore: true})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(context.Background())
}

// The invoice is only paid if the lock is still held when the transaction commits.
func Example_fence() {
	// db is the application's pool, on the same database as the locks.
	pay := func(db *pgxpool.Pool, guard *mutex.Guard) error {
		ctx := guard.Context()
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "UPDATE invoices SET paid = true WHERE id = 42"); err != nil {
				return err
			}
			return guard.Fence(ctx, tx) // mutex.ErrLost: another process may have the lock
		})
	}
	_ = pay
}
