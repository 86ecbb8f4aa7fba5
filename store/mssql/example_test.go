package mssql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
)

func ExampleOpen() {
	dsn, done := connect() // "sqlserver://user:password@host?database=name&encrypt=true"
	defer done()

	st, err := mssql.Open(dsn, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	ctx := context.Background()
	if err := st.EnsureSchema(ctx); err != nil {
		panic(err)
	}
	locks, err := mutex.New(st, mutex.Config{Logger: slog.Default()})
	if err != nil {
		panic(err)
	}
	err = locks.Do(ctx, "invoice-batch", func(context.Context) error {
		fmt.Println("one at a time")
		return nil
	})
	fmt.Println(err)
	// Output:
	// one at a time
	// <nil>
}

func ExampleStore_Diagnose() {
	dsn, done := connect()
	defer done()
	st, err := mssql.Open(dsn, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	for _, f := range st.Diagnose(context.Background()) {
		if f.Problem {
			fmt.Printf("%s: %s\n", f.Check, f.Found)
		}
	}
	// Output:
	// table: [lease].[Leases] does not exist, or this login must not see it
}

func ExampleNew() {
	dsn, done := connect()
	defer done()
	db, err := sql.Open("sqlserver", dsn) // a pool only for locks, so that no query can delay a renewal
	if err != nil {
		panic(err)
	}
	defer db.Close()

	st, err := mssql.New(db, mssql.Config{Schema: "app", Table: "Locks"})
	if err != nil {
		panic(err)
	}
	defer st.Close() // does not close db
	fmt.Println(st.EnsureSchema(context.Background()))
	// Output: <nil>
}

func ExampleOpenConnector() {
	dsn, done := connect()
	defer done()
	// For Microsoft Entra ID, call azuread.NewConnector instead.
	connector, err := mssqldb.NewConnector(dsn + "&connection+timeout=12")
	if err != nil {
		panic(err)
	}
	st, err := mssql.OpenConnector(connector, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	fmt.Println(st.EnsureSchema(context.Background()))
	// Output: <nil>
}

func ExampleStore_EnsureSchema() {
	dsn, done := connect()
	defer done()
	st, err := mssql.Open(dsn, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	ctx := context.Background()
	_, err = st.Get(ctx, "job")
	fmt.Println(errors.Is(err, store.ErrMisconfigured))
	fmt.Println(st.EnsureSchema(ctx))
	_, err = st.Get(ctx, "job")
	fmt.Println(err)
	// Output:
	// true
	// <nil>
	// no such lease: "job"
}

func ExampleStore_List() {
	dsn, done := connect()
	defer done()
	st, err := mssql.Open(dsn, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	ctx := context.Background()
	if err := st.EnsureSchema(ctx); err != nil {
		panic(err)
	}
	for _, name := range []string{"job/b", "job/a", "other"} {
		claim := store.Claim{Name: name, Owner: store.NewOwner("host:1"), TTL: time.Minute}
		if _, err := st.Acquire(ctx, claim); err != nil {
			panic(err)
		}
	}
	for lease, err := range st.List(ctx, "job/") {
		fmt.Println(lease.Name, lease.Left > 50*time.Second, err)
	}
	// Output:
	// job/a true <nil>
	// job/b true <nil>
}

func ExampleStore_Break() {
	dsn, done := connect()
	defer done()
	st, err := mssql.Open(dsn, mssql.Config{})
	if err != nil {
		panic(err)
	}
	defer st.Close()
	ctx := context.Background()
	if err := st.EnsureSchema(ctx); err != nil {
		panic(err)
	}
	claim := store.Claim{Name: "job", Owner: store.NewOwner("host:1"), TTL: time.Minute}
	granted, err := st.Acquire(ctx, claim)
	if err != nil {
		panic(err)
	}
	broken, err := st.Break(ctx, granted.Name, granted.Owner)
	fmt.Println(err, broken.Expires.Equal(granted.Expires)) // the name stays locked until the lease would have expired
	results, err := st.Renew(ctx, []store.Claim{claim})
	fmt.Println(err, errors.Is(results[0].Err, store.ErrLost)) // the holder learns of the break at its next renewal
	// Output:
	// <nil> true
	// <nil> true
}

func ExampleGrants() {
	script, err := mssql.Grants(mssql.Config{}, "invoice service")
	fmt.Print(script, err, "\n")
	// Output:
	// GRANT SELECT, INSERT, UPDATE, DELETE ON [lease].[Leases] TO [invoice service];
	// <nil>
}

func ExampleSchema() {
	script, err := mssql.Schema(mssql.Config{Schema: "app", Table: "Locks"})
	fmt.Println(len(script) > 500, err)
	// Output: true <nil>
}
