// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks that its warning about mounts spares an ordinary SQLite file.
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

	dir, err := os.MkdirTemp("", "compat")
	must(err)
	defer os.RemoveAll(dir)

	st, err := sqlite.Open(filepath.Join(dir, "app.db"))
	must(err)
	defer st.Close()

	findings := st.DiagnoseReadOnly(context.Background())
	if len(findings) == 0 {
		panic("the diagnosis has checked nothing")
	}
	for _, f := range findings {
		if f.Problem || f.Check == "mount" {
			panic(f.Check + ": " + f.Found)
		}
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
