package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

func newMan() *cobra.Command {
	return &cobra.Command{
		Use:   "man FOLDER",
		Short: "Write manual pages into a folder",
		Long: `Write manual pages into a folder, which is created if it is missing. Their date
is today's, or that of $SOURCE_DATE_EPOCH.`,
		Example: `  sudo leasehold man /usr/local/share/man/man1
  man leasehold-run`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usagef("give one folder")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return output(err)
			}
			cmd.Root().DisableAutoGenTag = true
			return output(doc.GenManTree(cmd.Root(), &doc.GenManHeader{Section: "1", Source: "leasehold", Manual: "leasehold"}, args[0]))
		},
	}
}
