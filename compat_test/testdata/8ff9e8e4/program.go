// This program uses the packages as a user of the release does. It panics if a result differs. It needs no server,
// because its pool never gets a connection.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/postgres"
)

var errNoNetwork = errors.New("the network is down")

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })

	err := readThroughNew2("sslmode=disable")
	check(errors.Is(err, store.ErrUnavailable), "a failed dial is an outage", err)
	check(errors.Is(err, errNoNetwork), "the error contains its cause", err)

	err = readThroughNew2("sslmode=misspelled")
	check(errors.Is(err, store.ErrMisconfigured), "a rejected connection string is a misconfiguration", err)
}

// readThroughNew2 returns the error of a read through a pool from pgxpool.New2.
func readThroughNew2(parameters string) error {
	ctx := context.Background()
	var options pgxpool.Options
	options.Connection.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, errNoNetwork }
	pool := must(pgxpool.New2(ctx, "postgres://app@127.0.0.1/orders?"+parameters, options))
	defer pool.Close()

	st := must(postgres.New(pool, postgres.Config{}))
	defer st.Close()

	_, err := st.Get(ctx, "report")
	return err
}

func must[T any](value T, err error) T {
	check(err == nil, "the call succeeds", err)
	return value
}

func check(ok bool, want string, err error) {
	if !ok {
		panic(fmt.Sprintf("got the error %v, want that %s", err, want))
	}
}
