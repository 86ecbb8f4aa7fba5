package main

import (
	"bufio"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDetachedPauseWaitsForTheRunThatStartedIt(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip("setsid is not installed")
	}
	f := fleetOnFile(t)
	p := &process{Cmd: exec.CommandContext(t.Context(), "leasehold", "run", "job", "-q", "--", "sh", "-c", "setsid leasehold pause job --slots 1 --for 1h & read line")}
	// The pause writes to this pipe after the run has exited, so the run is waited for last.
	p.out = bufio.NewReader(must(p.StdoutPipe()))
	p.Env, p.Stderr = f.env, p.Stdout
	in := must(p.StdinPipe())
	require.NoError(t, p.Start())

	require.Contains(t, p.line(t), `waiting for the run of "job" that started this command`)
	must(in.Write([]byte("\n")))
	assert.Contains(t, p.line(t), `"job" is paused by`)
	assert.Zero(t, p.code())
}
