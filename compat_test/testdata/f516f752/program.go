// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks that a migration tool still sees PostgreSQL's script as one statement.
package main

import (
	"strings"

	"github.com/aaravsoft/leasehold/store/postgres"
)

func main() {
	script, err := postgres.Schema(postgres.Config{Schema: "app", Table: "locks"})
	if err != nil {
		panic(err)
	}

	statement, rest, ended := strings.Cut(script, ";\n")
	if !ended || rest != "" {
		panic("the script is not one statement: " + script)
	}
	if !strings.Contains(statement, `"app"."locks"`) {
		panic("the script does not name the table: " + script)
	}
}
