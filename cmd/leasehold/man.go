package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

func newMan() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIRECTORY",
		Short: "Write manual pages into a directory",
		Long: `Write manual pages into a directory, which is created if it is missing. The
pages carry today's date, or the date in $SOURCE_DATE_EPOCH.`,
		Example: `  sudo leasehold man /usr/local/share/man/man1
  man leasehold-run`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usagef("give one directory")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return output(err)
			}

			for _, sub := range cmd.Root().Commands() {
				if details := sub.Annotations[detailsKey]; details != "" {
					sub.Long += "\n\n" + details
				}
			}

			cmd.Root().DisableAutoGenTag = true
			header := &doc.GenManHeader{Section: "1", Source: "leasehold", Manual: "leasehold"}
			return output(doc.GenManTree(cmd.Root(), header, args[0]))
		},
	}
}
