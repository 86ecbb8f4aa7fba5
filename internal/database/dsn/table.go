package dsn

import (
	"fmt"
	"regexp"
	"strings"
)

// quoted matches a name that begins as a quoted identifier or string does in any dialect, or in a word processor.
var quoted = regexp.MustCompile("^[[\"'`“‘]")

// ReviewTable returns a warning if the configured names of the lock table are written as in a SQL statement, such as
// lease.Leases or [Leases]. A dot in the schema is accepted, because databases are often named after domains.
//
// The stores take such names literally. They must neither reject nor correct them, because the table may be in use.
func ReviewTable(schema, table string) Warnings {
	var names []string
	if quoted.MatchString(schema) {
		names = append(names, fmt.Sprintf("the schema %q", schema))
	}
	if quoted.MatchString(table) || strings.Contains(table, ".") {
		names = append(names, fmt.Sprintf("the table %q", table))
	}
	if len(names) == 0 {
		return nil
	}

	return Warnings{{
		Check: "table name",
		Found: "dots, quotes and brackets are taken literally in the name of " + strings.Join(names, " and of ") +
			", so this is another table, which shares no locks with the one that you probably mean",
		Remedy: "stop every program that uses this table before you correct the name, and then pass the table's own " +
			"name as --table, and a schema other than the default as --schema, both unquoted " +
			"(in Go, Config.Table and Config.Schema)",
	}}
}
