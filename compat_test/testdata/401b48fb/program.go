// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks a service's start: Diagnose finds no problem, proves the locks, and leaves no row.
package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/aaravsoft/leasehold/store/sqlite"
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	ctx := context.Background()

	dir, err := os.MkdirTemp("", "compat")
	must(err)
	defer os.RemoveAll(dir)

	st, err := sqlite.Open(filepath.Join(dir, "app.db"))
	must(err)
	defer st.Close()

	granted := false
	for _, f := range st.Diagnose(ctx) {
		if f.Problem || f.Check == "locks" {
			panic(f.Check + ": " + f.Found)
		}
		if f.Check == "grant" {
			granted = true
		}
	}
	if !granted {
		panic("the diagnosis has not tried a grant")
	}

	for row, err := range st.List(ctx, "") {
		must(err)
		panic("the diagnosis has left the row " + row.Name)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
