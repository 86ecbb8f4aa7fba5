// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks that DoTx works on a SQLite file with the parameters that the release advises.
package main

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	ctx := context.Background()

	dir, err := os.MkdirTemp("", "compat")
	must(err)
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "app.db")

	st, err := sqlite.Open(path)
	must(err)
	defer st.Close()
	locks, err := mutex.New(st, mutex.Config{})
	must(err)
	defer locks.Close(ctx)

	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(5000)&_time_format=sqlite")
	must(err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE bookings (day datetime)")
	must(err)

	must(locks.DoTx(ctx, db, "bookings", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO bookings VALUES (?)", time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC))
		return err
	}))

	var day string
	must(db.QueryRowContext(ctx, "SELECT date(day) FROM bookings").Scan(&day))
	if day != "2027-03-01" {
		panic("the stored day is " + day)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
