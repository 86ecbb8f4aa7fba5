package dsn

import (
	"fmt"
	"os"
	"regexp"

	"github.com/aaravsoft/leasehold/store"
)

// neverPaths matches strings that SQLite would not treat as a file name, and the sqlite: prefix that belongs in a
// connection string.
var neverPaths = forms{
	{regexp.MustCompile(`^$`), "it must not be empty"},
	{regexp.MustCompile(`\x00`), "it must not contain a NUL"},
	{regexp.MustCompile(`^:memory:`), "leases are shared through a file, not :memory:; for tests take package memory"},
	{regexp.MustCompile(`^file:`), "give a plain path, not a file: URI (if this is the name of a file, put ./ before it)"},
	{regexp.MustCompile(`^sqlite:`), "give a plain path, without sqlite: (that is how the command leasehold names a store)"},
}

// unlikelyPaths matches valid file names that are almost certainly a mistake. They are accepted only if the file
// already exists.
var unlikelyPaths = forms{
	{regexp.MustCompile("^[\"'`“‘]|[\"'`”’]$"), "it has quotes around it"},
	{
		regexp.MustCompile(`(?i)^([\w+.-]{2,}://|(jdbc|odbc|file|sqlite3?|sqlite\+\w+):)`),
		"it begins with a scheme, like a URL",
	},
	{regexp.MustCompile(`^/+:memory:`), "it is how other programs name a database in memory"},
	{regexp.MustCompile(`\?\w+=|\.\w+\?\w*$`), "it has parameters after a ?"},
	{
		regexp.MustCompile(`(?i)^(data ?source|filename|uri|database|dbname|host|server|driver)\s*=|;[\w ]+=|;$`),
		"it has key=value or a ; like a connection string",
	},
	{regexp.MustCompile(`\.\w+\s+#`), "it ends with a comment"},
	{regexp.MustCompile(`\$[{(]\w+[})]|^\$[A-Z_]+$|^%\w+%|^~/`), "it has a variable or a ~ that no shell has replaced"},
}

// Path validates the path of an SQLite store, and returns it without surrounding white space. Its errors match
// [store.ErrInvalid].
func Path(written string) (path string, warnings Warnings, err error) {
	path = Trim(written)
	if problem := neverPaths.problem(path); problem != "" {
		return "", nil, fmt.Errorf("%w path: %s", store.ErrInvalid, problem)
	}
	if path != written && isOtherFile(written, path) {
		return "", nil, fmt.Errorf("%w path: it has white space around it, "+
			"and other programs may have their locks in %q or in %q: "+
			"stop those that use the first file, rename it and any -wal file without overwriting another file, "+
			"and correct the path", store.ErrInvalid, written, path)
	}

	problem := unlikelyPaths.problem(path)
	if problem == "" {
		return path, nil, nil
	}
	if _, err := os.Stat(path); err != nil {
		return "", nil, fmt.Errorf("%w path (not shown, it may hold a password): %s; "+
			"give a plain path, such as /var/lib/app/locks.db "+
			"(if this is the name of the file, create it first)", store.ErrInvalid, problem)
	}
	return path, Warnings{Warning("the whole path is the name of the file, although "+problem,
		"programs with the plain path do not share these locks; stop all of them, and give them one plain path")}, nil
}

// isOtherFile reports whether a exists and is a different file than b. Comparing the names would not do, because
// Windows ignores spaces at the end of a name.
func isOtherFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err != nil || !os.SameFile(first, second)
}
