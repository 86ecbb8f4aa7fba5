package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/internal/protocol/redact"
)

// This file keeps a password on the command line out of the messages, and out of the lock table.

// isStoreWithPassword reports whether an argument is a value for --store that contains a password.
func isStoreWithPassword(arg string) bool { return address.IsServer(arg) && address.HasPassword(arg) }

// hidePasswords makes every message cut off an argument where a password can begin. After a mistake in the command line,
// an error can quote any argument, and cron mails or logs that error.
func (a *app) hidePasswords() {
	texts := slices.Clone(a.args)
	for _, arg := range a.args {
		if _, value, _ := strings.Cut(arg, "="); strings.HasPrefix(arg, "-") {
			texts = append(texts, value) // an error about --flag=value repeats only the value
		}
	}

	// The longest comes first, because one text may be the beginning of another.
	slices.SortFunc(texts, func(x, y string) int { return cmp.Compare(len(y), len(x)) })
	for _, text := range texts {
		if safe := beforeAnyPassword(text); safe != text {
			a.notices.Hide(text, safe)
		}
	}
}

// beforeAnyPassword returns the beginning of a text that cannot contain a password.
func beforeAnyPassword(text string) string {
	if isStoreWithPassword(text) {
		return ""
	}
	return redact.SafePrefix(text)
}

// storedFlags are the flags whose values every reader of the lock table can see.
var storedFlags = []string{"metadata", "note", "instance", "schema", "table"}

// checkStored refuses to store a password. A subcommand that does not store its NAME accepts any name, because the table
// may already have it.
func checkStored(cmd *cobra.Command, args []string) error {
	if takesLock(cmd) && len(args) > 0 && redact.HasPassword(args[0]) {
		return usagef("NAME contains a password, and names are stored and shown: choose another name")
	}

	for _, name := range storedFlags {
		if flag := cmd.Flags().Lookup(name); flag != nil && redact.HasPassword(flag.Value.String()) {
			return usagef("--%s contains a password, and its value is stored and shown: leave the password out", name)
		}
	}
	return nil
}
