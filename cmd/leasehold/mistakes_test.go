package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/sqlite"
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

	for _, verb := range []string{"list", "show", "history", "break", "resume"} {
		_, _, errs := inProcess(t, f.env, verb, target)
		assert.Contains(t, errs, storeVar, verb)
		assert.NotContains(t, errs, "cret", verb)
	}

	_, _, errs := inProcess(t, f.env, "run", "job", "psql", target)
	assert.Contains(t, errs, "put -- before the command")
	assert.NotContains(t, errs, "cret")

	code, _, errs := inProcess(t, f.env, "run", "-q", target, "--", "true")
	assert.Zero(t, code, "any text can be a name")
	assert.Contains(t, errs, "NAME is an address with a password")
	assert.NotContains(t, errs, "cret")

	code, _, errs = inProcess(t, f.env, "run", "postgres://db/app", "--", "true", target)
	assert.Zero(t, code)
	assert.Empty(t, errs)
}

func TestPauseOfOneSlotNamesTheOthers(t *testing.T) {
	t.Parallel()
	f := fleetOnFile(t)
	for range 2 {
		f.tool("run", "job", "--slots", "2", "--min-hold", "1h", "--", "true")
	}
	f.tool("run", "job (old)", "--min-hold", "1h", "--", "true")
	code, _, errs := inProcess(t, f.env, "pause", "job", "--for", "2h")
	assert.Zero(t, code)
	assert.Contains(t, errs, `only the first slot is paused; pause each of the others too, such as "job (2)"`)
	assert.Regexp(t, `(?m)^job +\S+ \(paused\)`, f.tool("show", "job"))

	_, _, errs = inProcess(t, f.env, "pause", "job (old)", "--for", "2h")
	assert.Empty(t, errs)
}

func TestPauseOfAnUnknownJob(t *testing.T) {
	t.Parallel()
	f := fleetOn(t, "sqlite:"+filepath.Join(t.TempDir(), "mistyped.db"))
	_, _, errs := inProcess(t, f.env, "pause", "job", "--for", "1h")
	assert.Regexp(t, `no run of "job" is known in .*mistyped.db`, errs)
	assert.Contains(t, f.tool("history", "--json"), `"outcome":"paused"`)
	f.tool("resume", "job")
	assert.Empty(t, f.tool("history", "--json"))
}

func TestBreakWithHalfAnOwner(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "leases.db")
	st := must(sqlite.Open(path))
	defer st.Close()
	row := must(st.Acquire(t.Context(), store.Claim{Name: "job", Owner: store.NewOwner("web1:42"), TTL: store.MaxHold}))
	code, _, errs := inProcess(t, fleetOn(t, "sqlite:"+path).env, "break", "job", "--owner", "web1:42")
	assert.Equal(t, codeNoMatch, code)
	assert.Contains(t, errs, "--owner needs the whole owner")
	assert.Contains(t, errs, row.Owner)
}
