package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/store"
)

// nameArg accepts exactly one valid NAME.
func nameArg(_ *cobra.Command, args []string) error {
	switch len(args) {
	case 0:
		return usagef("NAME is missing")
	case 1:
		return store.ValidateName(args[0])
	}
	return usagef("give one NAME; unexpected argument %q", args[1])
}

// noticeAddress wraps the check of a verb's arguments. Users of psql give the store as an argument, and the usual error
// would show its password.
func (a *app) noticeAddress(check cobra.PositionalArgs) cobra.PositionalArgs {
	const remedy = "to choose the store, put its address into $" + address.StoreVar + ", or after --store"
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		quoted := args[:min(len(args), 2)] // no error quotes a later one
		switch {
		case err != nil && slices.ContainsFunc(quoted, address.IsServer):
			return usagef("an argument is an address (not shown, it may hold a password); %s", remedy)
		case err == nil && len(args) > 0 && address.IsServer(args[0]) && address.HasPassword(args[0]):
			a.notices.Fault("NAME is an address with a password, and names are stored and shown; %s", remedy)
		}
		return err
	}
}
