package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

const noFiles = cobra.ShellCompDirectiveNoFileComp

// loadCompletion has the command that enables completion in each shell.
var loadCompletion = map[string]string{
	"bash":       "source <(leasehold completion bash)   # needs the package bash-completion",
	"zsh":        "source <(leasehold completion zsh)   # after compinit",
	"fish":       "leasehold completion fish | source",
	"powershell": "leasehold completion powershell | Out-String | Invoke-Expression",
}

// adaptCompletion adjusts cobra's completion subcommand, so that it fails if no shell is named, and its help fits into
// 80 columns.
func (a *app) adaptCompletion(cmd *cobra.Command) {
	cmd.RunE = func(*cobra.Command, []string) error { return usagef("name a shell: bash, zsh, fish or powershell") }
	for _, shell := range cmd.Commands() {
		shell.Long = "Print the script that completes subcommands, flags and lock names. To use it,\n" +
			"put this line into the shell's startup file:\n\n    " + loadCompletion[shell.Name()]
	}
	if slices.Index(a.args, cobra.ShellCompRequestCmd) == 0 {
		dropBackticks(cmd.Root())
	}
}

// dropBackticks removes the backticks that mark a value's name in the help of each flag, because completion would show
// them.
func dropBackticks(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { _, f.Usage = pflag.UnquoteUsage(f) })
	for _, sub := range cmd.Commands() {
		dropBackticks(sub)
	}
}

// completeName completes NAME with the names in the store.
func (a *app) completeName(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.suggest(cmd, args, func(ctx context.Context, st store.Inspector, offer func(word, about string)) {
		for l, err := range st.List(ctx, prefix) {
			if err == nil {
				offer(l.Name, display.Jobs{}.Holder(l))
			}
		}
	})
}

// completeJob completes NAME with the names of jobs.
func (a *app) completeJob(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.suggest(cmd, args, func(ctx context.Context, st store.Inspector, offer func(word, about string)) {
		overview, _ := jobs.ReadOverview(ctx, st, prefix, jobs.Limit{})
		for _, job := range overview.Jobs {
			offer(job.Name, job.Current.Word())
		}
	})
}

// completeOwner completes --owner with the owner of NAME, or with all owners if NAME has not been typed yet.
func (a *app) completeOwner(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.suggest(cmd, nil, func(ctx context.Context, st store.Inspector, offer func(word, about string)) {
		for l, err := range st.List(ctx, strings.Join(args, "")) {
			held := err == nil && l.Left > 0
			nameMatches := len(args) == 0 || l.Name == args[0]
			if held && nameMatches && strings.HasPrefix(l.Owner, prefix) {
				offer(l.Owner, l.Name)
			}
		}
	})
}

// suggest opens the store, and returns the words that find offers within a second. It returns none if NAME has already
// been typed.
func (a *app) suggest(
	cmd *cobra.Command,
	args []string,
	find func(context.Context, store.Inspector, func(word, about string)),
) (words []string, _ cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, noFiles
	}

	a.notices.Level = display.Silent // a message would garble the command line that the user is typing
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()

	st, err := a.open(ctx, address.ReadOnly)
	if err != nil {
		return nil, noFiles
	}
	defer st.Close()

	find(ctx, st, func(word, about string) {
		if display.Plain(word+about) == word+about { // skip text that could control the terminal
			words = append(words, word+"\t"+about)
		}
	})
	return words, noFiles
}

// completeRun completes NAME, then the "--", then the command and its arguments.
func (a *app) completeRun(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	switch {
	case len(args) == 0:
		return a.completeName(cmd, args, prefix)
	case !slices.Contains(a.args[:len(a.args)-1], "--"):
		return []string{"--"}, noFiles
	case len(args) == 1 && !strings.Contains(prefix, "/"):
		path, _ := a.env.Lookup("PATH")
		return executables(path, prefix), cobra.ShellCompDirectiveDefault
	}

	return nil, cobra.ShellCompDirectiveDefault // files
}

// executables returns the commands in a search path whose names begin with prefix.
func executables(path, prefix string) (names []string) {
	for _, dir := range filepath.SplitList(path) {
		entries, _ := os.ReadDir(dir) // an unreadable directory has no commands for this user
		for _, entry := range entries {
			if !strings.HasPrefix(entry.Name(), prefix) {
				continue
			}
			if _, err := exec.LookPath(dir + string(filepath.Separator) + entry.Name()); err == nil {
				names = append(names, entry.Name())
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}
