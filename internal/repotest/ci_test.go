//go:build linux

package repotest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// scratchCI returns a shell in a copy of .ci/run. Its go command only prints its arguments, and fails if they contain $FAIL.
func scratchCI(t *testing.T) func(script string) (string, error) {
	shell := scratchTree(t, map[string]string{
		".ci/run":    read(t, ".ci/run"),
		".ci/lib.sh": read(t, ".ci/lib.sh"),
		"bin/go":     "#!/usr/bin/env bash\necho \"go $*\" >&2\n[[ $* != *${FAIL:-never}* ]]\n",
	})
	return func(script string) (string, error) {
		return shell("chmod +x bin/go; PATH=$PWD/bin:$PATH; " + script)
	}
}

// allMatches returns the first group of each match.
func allMatches(pattern, text string) (groups []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	return groups
}

func TestEveryPartOfCIIsRunAndDocumented(t *testing.T) {
	output, err := scratchCI(t)("bash .ci/run tidy unknown")
	require.Error(t, err)
	assert.NotContains(t, output, "go mod", "no part runs before all names are checked")
	_, listed, found := strings.Cut(output, "the parts are:")
	require.True(t, found, output)

	parts := strings.Fields(listed)
	script := read(t, ".ci/run")
	assert.ElementsMatch(t, parts, allMatches(`(?m)^part_(\w+)\(\)`, script), "the functions")
	assert.ElementsMatch(t, parts, allMatches(`(?m)run_part (\w+)$`, script), "the run without an argument")
	assert.ElementsMatch(t, parts, allMatches(`\{ part: (\w+)`, read(t, ".github/workflows/ci.yml")), "the workflow")
	assert.ElementsMatch(t, parts, allMatches("(?m)^\\| `(\\w+)` \\|", read(t, "CONTRIBUTING.md")), "CONTRIBUTING.md")
}

// Bash ignores errors in many contexts, so a careless change of the script could make CI pass whatever happens.
func TestCIFailsAtTheFirstErrorOfAPart(t *testing.T) {
	shell := scratchCI(t)
	output, err := shell("bash .ci/run tidy")
	require.NoError(t, err, output)
	assert.Contains(t, output, "go mod verify")

	output, err = shell("FAIL=otelleasehold bash .ci/run tidy")
	require.Error(t, err, output)
	assert.NotContains(t, output, "go mod verify")
	assert.Regexp(t, `tidy +FAILED`, output)
}
