package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
)

// helpFlag is the value of run's -h and --help. It is false if the flag belongs to a command that lacks its "--", as in
//
//	leasehold run backup pg_dump -h db > dump.sql
//
// Otherwise this line would succeed, and leave the help text as the backup. Cobra reads the value after it has parsed the
// whole line. If the value is false, [runOptions.setArgs] runs next, and rejects the line with the usual hint.
type helpFlag struct {
	pflag.Value // cobra's own

	flags   *pflag.FlagSet
	options *runOptions
	long    bool  // the line has --help
	after   []int // for each use of the flag, the number of arguments before it
}

// addHelpFlag gives run its [helpFlag]. line is the whole command line.
func addHelpFlag(cmd *cobra.Command, o *runOptions, line []string) {
	cmd.InitDefaultHelpFlag()
	flag := cmd.Flags().Lookup("help")
	flag.Value = &helpFlag{Value: flag.Value, flags: cmd.Flags(), options: o, long: slices.Contains(line, "--help")}
}

// Set implements [pflag.Value].
func (h *helpFlag) Set(value string) error {
	h.after = append(h.after, h.flags.NArg())
	return h.Value.Set(value)
}

// String implements [pflag.Value].
func (h *helpFlag) String() string {
	if !slices.ContainsFunc(h.after, h.asksForHelp) {
		return "false"
	}
	return h.Value.String()
}

// asksForHelp reports whether the flag is meant for run if it follows n arguments.
func (h *helpFlag) asksForHelp(n int) bool {
	if n == 0 {
		return true
	}
	if n > 1 || !h.mayBeName(h.flags.Arg(0)) {
		return false // the command has begun
	}

	// If another argument follows -h, it may be a host. For example, an empty $NAME leaves "run pg_dump -h db".
	onlyName := h.flags.NArg() == 1 || h.flags.ArgsLenAtDash() == 1
	return onlyName || h.long
}

// mayBeName reports whether the first argument can be NAME, which is optional with --handle.
func (h *helpFlag) mayBeName(arg string) bool {
	if !h.flags.Changed("handle") {
		return true
	}

	name, _ := h.options.Handle.Name()     // an invalid handle has no name, and setArgs reports it
	return slotname.Number(arg, name) != 0 // a plain lock counts as its own first slot
}
