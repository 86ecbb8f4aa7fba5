package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```(sh|bash|zsh|shell|console)\n(.*?)^ *```")
	prompted   = regexp.MustCompile(`(?m)^ *\$ .*$`)
	quoted     = regexp.MustCompile(`\\.|'[^']*'|"(?:\\.|[^"\\])*"`)
)

// zshPitfalls lists what works in bash, but does something else at the prompt of zsh, the default shell of macOS.
var zshPitfalls = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`(^|[\s;&|])#`), "zsh has no comments at the prompt, so move this one into the text"},
	{regexp.MustCompile(`\bjobs( -\w+)* -\w*p`), "jobs -p prints more than process IDs in zsh, so save $! instead"},
	{regexp.MustCompile(`\s\w+://\S*\?`), "zsh takes a URL with a ? for a file name pattern, so quote it"},
}

func TestCommandsOfPagesWorkInZsh(t *testing.T) {
	for _, page := range pages(t) {
		for _, pitfall := range pitfallsIn(read(t, page)) {
			t.Errorf("%s: %s", page, pitfall)
		}
	}
}

func TestOnlyPitfallsOfZshAreReported(t *testing.T) {
	for _, test := range []struct {
		language, block string
		pitfalls        int
	}{
		{"sh", "go test  # it's slow\ngo vet  # it's fast", 1},
		{"sh", "# First, test.\ngo test", 1},
		{"console", "$ go test # all", 1},
		{"sh", "kill $(jobs -pr)", 1},
		{"sh", "psql postgres://db?sslmode=require", 1},
		{"sh", "psql 'postgres://db?sslmode=require'", 0},
		{"sh", `echo "it's #1" ' #2' \# a#b $# $?`, 0},
		{"sh", "#!/bin/sh\nset -e  # A script may have comments.", 0},
		{"console", "$ go vet\n# example.com/app", 0},
		{"yaml", "on: push # always", 0},
	} {
		assert.Len(t, pitfallsIn("```"+test.language+"\n"+test.block+"\n```"), test.pitfalls, test.block)
	}
}

// pitfallsIn describes the commands of a page that zsh would misread.
func pitfallsIn(page string) (found []string) {
	for _, commands := range pastedCommands(page) {
		unquoted := quoted.ReplaceAllString(commands, "…")
		for _, pitfall := range zshPitfalls {
			if pitfall.pattern.MatchString(unquoted) {
				found = append(found, pitfall.advice+":\n"+commands)
			}
		}
	}
	return found
}

// pastedCommands returns what a reader of a page pastes at a prompt. That excludes scripts, and the output of a session.
func pastedCommands(page string) (commands []string) {
	for _, found := range shellBlock.FindAllStringSubmatch(page, -1) {
		language, block := found[1], found[2]
		isScript := strings.HasPrefix(strings.TrimSpace(block), "#!")
		switch {
		case language == "console":
			commands = append(commands, prompted.FindAllString(block, -1)...)
		case !isScript:
			commands = append(commands, block)
		}
	}
	return commands
}
