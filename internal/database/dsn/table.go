package dsn

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/aaravsoft/leasehold/store"
)

// nameSlips matches the names of schemas and tables that are valid, but almost certainly a mistake.
var nameSlips = forms{
	{regexp.MustCompile("^[[\"'`“‘]"), "is in quotes or brackets"},
	{regexp.MustCompile(`\s#`), "ends with a comment"},
	{regexp.MustCompile(`^\$[A-Z_]+$|\$[{(]\w+[})]|^%\w+%$`), "has a variable that no shell has replaced"},
	{regexp.MustCompile(`^--`), "is a flag"},
}

// dotted applies only to a table, because schemas and databases are often named after domains.
var dotted = forms{{regexp.MustCompile(`\.`), "has a dot"}}

// findSlip describes what is clearly wrong with the configured names of the lock table, such as lease.Leases or [Leases].
// It returns "" if nothing is.
//
// The stores take such names literally. They open such a table, because it may be in use, but they create none, because
// it would share no locks with the table that was meant.
func findSlip(schema, table string) string {
	if problem := slipIn(schema, nameSlips); problem != "" {
		return fmt.Sprintf("the schema's name %q %s", schema, problem)
	}
	if problem := slipIn(table, slices.Concat(nameSlips, dotted)); problem != "" {
		return fmt.Sprintf("the table's name %q %s", table, problem)
	}
	return ""
}

func slipIn(name string, slips forms) string {
	if Trim(name) != name {
		return "begins or ends with white space"
	}
	return slips.problem(name)
}

const plainNames = "pass the table's plain name as --table, and a schema other than the default as --schema " +
	"(in Go, Config.Table and Config.Schema)"

// ReviewTable returns a warning if the names are clearly a mistake.
func ReviewTable(schema, table string) Warnings {
	slip := findSlip(schema, table)
	if slip == "" {
		return nil
	}

	return Warnings{{
		Check:  "table name",
		Found:  slip + ", so this is another table, which shares no locks with the one that you probably mean",
		Remedy: "stop every program that uses this table before you correct the name",
	}}
}

// WhyNoNewTable explains why no table may be created under these names, and what to do instead. It returns "" if the
// names are fine.
func WhyNoNewTable(schema, table string) string {
	slip := findSlip(schema, table)
	if slip == "" {
		return ""
	}
	return slip + ": " + plainNames
}

// CheckNewTable returns an error that matches [store.ErrInvalid] if no table may be created under these names.
func CheckNewTable(schema, table string) error {
	if why := WhyNoNewTable(schema, table); why != "" {
		return fmt.Errorf("%w name for a new table: %s", store.ErrInvalid, why)
	}
	return nil
}

// EmptyDatabase is like the result of [WhyNoNewTable], for a connection string in which the name of the database is
// empty, as in "database=". The server then uses the user's default database.
const EmptyDatabase = "the database name in the connection string is empty, as if a variable were not set: name the database"
