// Many certificates that SQL Server has made for itself have a negative serial number.
//go:debug x509negativeserial=1

// Command leasehold runs a job under a lock that is shared with other machines, and lists, shows and breaks such locks.
//
// [run] is the whole program: main calls it with the arguments and streams of the process. Each verb has a file of its
// name. root.go and store.go have what they share, and exit.go the exit code and the text for each error.
// The packages in internal are
//
//	address    selects and opens the store: flags, environment, default
//	display    texts, tables, messages, and the screen of list --watch
//	environ    the variables of the environment
//	job        the logic of run
//	measure    what bench measures, and its report
//	procgroup  starts, signals and ends the processes of run
package main

import (
	"context"
	"os"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

func main() {
	procgroup.Main() // does not return if this process was started as a supervisor
	os.Exit(run(context.Background(), os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr))
}
