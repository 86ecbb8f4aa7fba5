package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// cobra has these settings only as global variables.
func init() {
	cobra.EnableCommandSorting = false // the help lists the subcommands in the order in which they were added
	cobra.AddTemplateFunc("flagUsages", flagUsages)
}

// flagUsages formats flags for 80 columns. pflag appends [=true|false] to a flag whose value has the method IsBoolFlag,
// which would leave little room for the descriptions. So flagUsages formats copies whose values lack that method.
func flagUsages(flags *pflag.FlagSet) string {
	copies := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.VisitAll(func(flag *pflag.Flag) {
		plain := *flag
		if flag.Value.Type() == "bool" {
			plain.Value = struct{ pflag.Value }{flag.Value}
		}
		copies.AddFlag(&plain)
	})
	return copies.FlagUsagesWrapped(80)
}

// addGroup adds subcommands that the help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// detailsKey is the key of a subcommand's annotation that holds the long part of its help. The help prints that part
// last, and the manual page adds it to the description.
const detailsKey = "details"

// usageTemplate replaces cobra's template in order to print the flags before the examples, and to fit into 80 columns.
const usageTemplate = `Usage:
{{- if .Runnable}}
  {{.UseLine}}{{end}}
{{- if .HasAvailableSubCommands}}
  {{.CommandPath}} [command]
{{- range $group := .Groups}}

{{.Title}}:
{{- range $.Commands}}{{if eq .GroupID $group.ID}}
  {{rpad .Name .NamePadding}} {{.Short}}{{end}}{{end}}{{end}}

{{if .Groups}}Other commands{{else}}Commands{{end}}:
{{- range .Commands}}{{if and (not .GroupID) (or .IsAvailableCommand (eq .Name "help"))}}
  {{rpad .Name .NamePadding}} {{.Short}}{{end}}{{end}}{{end}}
{{- if .HasAvailableLocalFlags}}

Flags:
{{flagUsages .LocalFlags | trimTrailingWhitespaces}}{{end}}
{{- if .HasAvailableInheritedFlags}}

Global Flags:
{{flagUsages .InheritedFlags | trimTrailingWhitespaces}}{{end}}
{{- if .HasExample}}

Examples:
{{.Example}}{{end}}
{{- with index .Annotations "` + detailsKey + `"}}

{{.}}{{end}}
{{- if .HasAvailableSubCommands}}

Use "{{.CommandPath}} [command] --help" for more about a command.{{end}}
`
