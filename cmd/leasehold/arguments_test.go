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

func TestInvisibleCharacterInAName(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, warning := range map[string]string{
		"\ufeffdeploy":     "byte order mark",
		"app/\ufeffdeploy": "byte order mark",
		"deploy\u200b":     "zero-width space",
		"deploy":           "^$",
		"Größe/👩\u200d💻":   "^$",
	} {
		code, handle, errs := inProcess(t, w.env, "acquire", name, "--for", "1h", "--quiet")
		assert.Zero(t, code)
		assert.Regexp(t, warning, errs)
		_, held := w.row(name)
		assert.True(t, held, "the name is stored as it was given")

		code, _, errs = inProcess(t, w.env, "release", "\ufeff"+handle)
		assert.Zero(t, code)
		assert.Empty(t, errs, "a byte order mark before a handle is ignored")
	}
	w.requireEmpty()
}
