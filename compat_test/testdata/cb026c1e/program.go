// This program uses the packages as a user of the release does. It panics if a result differs. The release has added no
// names, so the program checks that SQL Server's script can be a migration without changing two settings for later ones.
package main

import (
	"strings"

	"github.com/aaravsoft/leasehold/store/mssql"
)

func main() {
	script, err := mssql.Schema(mssql.Config{})
	if err != nil {
		panic(err)
	}
	if !strings.Contains(script, "CREATE TABLE") {
		panic("the script creates no table:\n" + script)
	}

	for _, setting := range []string{"NOCOUNT", "LOCK_TIMEOUT"} {
		if strings.Contains(script, "SET "+setting) {
			panic("the script sets " + setting + ":\n" + script)
		}
	}
}
