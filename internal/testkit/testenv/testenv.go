// Package testenv keeps the developer's language and database settings out of the tests.
package testenv

import (
	"os"
	"slices"
	"strings"
)

// prefixes begin the names of the variables that database drivers, clients and servers read.
var prefixes = []string{"PG", "MYSQL", "MARIADB", "LIBMYSQL", "MSSQL_", "PATRONI_"}

// Reset is called from TestMain. It removes the variables that could reach a private server, such as PGSSLMODE, and makes
// child processes print their messages in English.
func Reset() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			_ = os.Unsetenv(name)
		}
	}

	_ = os.Setenv("PGPASSFILE", "no-such-file") // otherwise the driver reads ~/.pgpass
	_ = os.Setenv("LC_ALL", "C")                // this overrides LANG, LANGUAGE and the other LC_ variables
}
