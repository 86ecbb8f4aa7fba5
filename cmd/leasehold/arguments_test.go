package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAddressAsArgument(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	const target = "postgres://app:" + secret + `"'\@127.0.0.1:1/app`
	for _, line := range []string{
		"?", "help ?", "completion bash ?", "doctor ?", "schema --apply ?", "serve ?", "show job ?", "list a ?", "pause ?",
		"run ?", "run job ?", "run job ? -- true", "run job ? --full", "run ? backup --full",
	} {
		code, out, errs := inProcess(t, f.env, strings.Fields(strings.Replace(line, "?", target, 1))...)
		assert.Equal(t, codeUsage, code, line)
		assert.Contains(t, errs, storeVar, line)
		assert.NotContains(t, out+errs, "cret", line)
	}

	for _, subcommand := range []string{"list", "show", "history", "break", "resume"} {
		_, _, errs := inProcess(t, f.env, subcommand, target)
		assert.Contains(t, errs, storeVar, subcommand)
		assert.NotContains(t, errs, "cret", subcommand)
	}

	_, _, errs := inProcess(t, f.env, "run", "job", "psql", target)
	assert.Contains(t, errs, "put -- before the command")
	assert.NotContains(t, errs, "cret")

	code, _, errs := inProcess(t, f.env, "run", "postgres://db/app", "--", "true", target)
	assert.Zero(t, code)
	assert.Empty(t, errs)
}

func TestFlagDoesNotSwallowTheNextOne(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, line := range []string{
		"schema --grant --apply",
		"--table --json list",
		"acquire job --for 1h --metadata --store=postgres://app:Lily9@127.0.0.1:1/orders",
		"acquire job --for 1h --metadata --json",
		"acquire --for 1h --metadata -- job",
		"pause job --for 1h --slots 1 --note --store=sqlite:other.db",
		"pause job --note --for 1h",
		"run job --metadata --min-hold=1h -- true",
		"run job --min-hold 1h --metadata --reopen-on-failure -- true",
		"run job --metadata=--try --instance --try -- true",
		"run job --metadata --nonblock -- true",
		"run job --metadata -n -- true",
		"run job --metadata -nq -- true",
		"run job --metadata -qw5s -- true",
		"run job --metadata -E0 -- true",
		"run job --metadata -w 5 -- true",
		"run job --metadata -- true",
		"run job --wait --quiet -- true",
	} {
		code, _, errs := inProcess(t, f.env, strings.Fields(line)...)
		assert.Equal(t, codeUsage, code, line)
		assert.Contains(t, errs, "has no value", line)
		assert.NotContains(t, errs, "Lily9", line)
	}
	assert.Empty(t, f.tool("list", "--json"))
}

func TestValueMayResembleAFlag(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for _, note := range []string{"", "-", "-1", "-new", "-weekly", "n", "try", "ttl=5", "--full=yes", "--try again", "--=", "-é"} {
		f.tool("run", "job", "--metadata", note, "--try", "--", "true")
	}
	for _, line := range []string{
		"run job --metadata=--ttl=5 -- true",
		"run job --metadata=--try --try -- true",
		"run job --metadata=-- -- true",
		"run job --try --quiet -- true",
		"run metadata --try -- true",
		"run job -- true --metadata --try",
		"__complete list --table --schema s job",
	} {
		f.tool(strings.Fields(line)...)
	}
}
