// Package testenv keeps the developer's language and database settings out of the tests.
package testenv

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// prefixes begin the names of the variables that database drivers, clients and servers read.
var prefixes = []string{"PG", "MYSQL", "MARIADB", "LIBMYSQL", "MSSQL_", "PATRONI_"}

// Reset is called from TestMain. It removes the variables that could reach a private server, such as PGSSLMODE, and makes
// child processes print their messages in English. It also removes the directories that this user cannot search from the
// PATH.
func Reset() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			_ = os.Unsetenv(name)
		}
	}

	_ = os.Setenv("PGPASSFILE", "no-such-file") // otherwise the driver reads ~/.pgpass
	_ = os.Setenv("LC_ALL", "C")                // this overrides LANG, LANGUAGE and the other LC_ variables

	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), isForbidden)
	_ = os.Setenv("PATH", strings.Join(path, string(filepath.ListSeparator)))
}

// isForbidden reports whether this user may not search a directory, as with root's directories after su. With one of those
// in the PATH, a missing command is reported as "permission denied" instead of "not found".
func isForbidden(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "no-such-file"))
	return errors.Is(err, fs.ErrPermission)
}
