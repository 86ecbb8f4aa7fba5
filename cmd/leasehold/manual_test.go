package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
)

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```(?:sh|console|ini|yaml)\n(.*?)^ *```")

	// invocation matches a call of the CLI, and captures its arguments up to a comment, a redirection or the next command.
	invocation = regexp.MustCompile(`(?m)(?:^|[ (]|bin/)leasehold ([a-z-][^\n#>|;)]*)`)

	shellWord = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
)

// shellWords splits a command line into its arguments.
func shellWords(line string) []string {
	words := shellWord.FindAllString(line, -1)
	for i, word := range words {
		words[i] = strings.Trim(word, `"'`)
	}
	return words
}

// invocations returns the arguments of every call of the CLI in the shell samples of a page. It replaces the placeholder
// for a time zone, as a reader would, and the variable of a loop, as a shell would.
func invocations(t *testing.T, page string) (all [][]string) {
	text, err := os.ReadFile(page)
	require.NoError(t, err)

	values := strings.NewReplacer("YOUR_ZONE", "Europe/Berlin", "${day}", "2027-01-05")
	for _, block := range shellBlock.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\r\n", "\n"), -1) {
		for _, found := range invocation.FindAllStringSubmatch(block[1], -1) {
			all = append(all, shellWords(values.Replace(found[1])))
		}
	}
	return all
}

func TestManualUsesValidSubcommandsAndFlags(t *testing.T) {
	t.Parallel()
	for _, page := range append(must(filepath.Glob("../../docs/*.md")), "../../README.md", "../../examples/schedulers.md", "../../examples/handles/workflow.md") {
		for _, args := range invocations(t, page) {
			cmd, flags, err := new(app).newRoot().Find(args)
			require.NoError(t, err, "%s: %q", page, args)
			assert.True(t, cmd.HasParent() || strings.HasPrefix(args[0], "-"), "%s: %q is not a subcommand", page, args[0])
			assert.NoError(t, cmd.ParseFlags(flags), "%s: %q", page, args)
		}
	}
}

func TestManualListsEverySubcommand(t *testing.T) {
	t.Parallel()
	page := string(must(os.ReadFile("../../docs/command-line.md")))
	for _, cmd := range new(app).newRoot().Commands() {
		if cmd.IsAvailableCommand() {
			assert.Contains(t, page, "`"+cmd.Name()+"`")
		}
	}
}

// TestMigrationRecipeWorksOnAFreshDatabase runs the recipe for golang-migrate, with a stand-in for that program.
func TestMigrationRecipeWorksOnAFreshDatabase(t *testing.T) {
	t.Parallel()
	pace.Long(t) // it starts a server
	env := []string{storeVar + "=" + pgtest.Start(t).DSN()}
	for _, args := range invocations(t, "../../docs/recipes.md") {
		migrate := slices.Index(args, "migrate")
		if migrate >= 0 {
			args = append(args[:migrate], "exit-with", "0")
		}
		code, _, errs := inProcess(t, env, args...)
		require.Zero(t, code, "%q: %s", args, errs)
		if migrate >= 0 {
			return
		}
	}
	t.Fatal("the recipe is missing")
}
