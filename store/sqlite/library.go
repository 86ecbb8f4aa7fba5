package sqlite

import (
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/aaravsoft/leasehold/store"
)

// onlyThisDriver belongs in every message that suggests sharing the file with the application. Without
// _time_format, the driver would store times differently than mattn's, and a unique index would accept the same time
// twice. Adding it does the same harm to an application that already uses this driver, so the advice has a condition.
// Other drivers, such as ncruces/go-sqlite3, have formats of their own.
const onlyThisDriver = `open the file only with modernc.org/sqlite, as in sql.Open("sqlite", dsn), ` +
	`or with GORM, sqlite.New(sqlite.Config{DriverName: "sqlite", DSN: dsn}); if you switch from another driver, ` +
	`add the parameters _txlock=immediate&_pragma=busy_timeout(5000)&_time_format=sqlite to dsn, ` +
	`so that times have the format of mattn/go-sqlite3; if you switch from a driver other than mattn's, ` +
	`also scan the times that it has stored into time.Time, and write them back; raise busy_timeout if yours is longer`

// librarySQL identifies a build of SQLite by its source, its compiler and its options. Unlike the type of a driver or of an
// error, the result is the same behind any wrapper.
const librarySQL = `SELECT sqlite_source_id() || group_concat(compile_options)
FROM pragma_compile_options`

// checkLibrary returns an error of class [store.ErrInvalid] if q uses another copy of SQLite than the store.
//
// On Unix, file locks belong to the process, so two copies would both write to the file at once, and corrupt it. On Windows,
// they belong to a handle, so the copies exclude each other.
func (s *Store) checkLibrary(ctx context.Context, q querier) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	library, err := texts(ctx, q, librarySQL)
	if err != nil || slices.Equal(library, s.library) {
		return err
	}
	return fmt.Errorf("%w transaction: its driver has its own copy of SQLite, which would corrupt %s: %s",
		store.ErrInvalid, s.path, onlyThisDriver)
}
