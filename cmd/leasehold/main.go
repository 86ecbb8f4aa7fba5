// The self-signed certificates of SQL Server often have a negative serial number, which Go rejects by default.
//go:debug x509negativeserial=1

// Command leasehold runs a job under a lock that is shared with other machines. It also lets an operator inspect and
// break locks, pause jobs, and check a database. Run "leasehold --help" for its usage.
//
// # Source code
//
// The function [run] is the whole program. main only calls it with the arguments and streams of the process, so tests can
// call it too. Each subcommand is in a file of the same name, except that extend and release are in handle.go.
// root.go and store.go have what the subcommands share, and exit.go maps errors to exit codes and messages.
//
// The packages in the internal directory are:
//
//	address    opens the store that the flags and the environment select
//	display    formats messages, tables, JSON and the screen of list --watch
//	environ    reads and changes a copy of the environment
//	job        runs a command under a lock
//	measure    implements bench
//	procgroup  starts, signals and kills the command's processes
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
