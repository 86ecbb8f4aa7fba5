package mysql_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/mysql"
)

// The connection string lists all nodes of a cluster, so the store follows a failover.
func ExampleOpen() {
	ctx := context.Background()
	st, err := mysql.Open("mysql://app@a,b,c/shop?tls=true", mysql.Config{PasswordFile: "/run/secrets/db"})
	if err != nil {
		log.Fatal(err)
	}
	defer st.Close()
	if err := st.EnsureSchema(ctx); err != nil {
		log.Print(err)
		return
	}
	locks, err := mutex.New(st, mutex.Config{Logger: slog.Default()})
	if err != nil {
		log.Print(err)
		return
	}
	defer locks.Close(ctx)
}

// With asynchronous or semisynchronous replication, list every node that can become primary. The nodes inherit nothing from
// the first connection string, so each repeats tls.
func ExampleOpen_replicas() {
	st, err := mysql.Open("mysql://app@a,b/shop?tls=true", mysql.Config{
		PasswordFile: "/run/secrets/db",
		Replicas: []string{
			"mysql://app@a/shop?tls=true",
			"mysql://app@b/shop?tls=true",
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer st.Close()
}

func ExampleGrants() {
	script, err := mysql.Grants(mysql.Config{Schema: "shop"}, "app")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(script)
	// Output:
	// GRANT SELECT, INSERT, UPDATE, DELETE ON `shop`.`leasehold_leases` TO `app`;
	// GRANT SELECT, INSERT, DELETE ON `shop`.`leasehold_leases_tokens` TO `app`;
}
