//go:build unix

package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// exportScript has a child that works until its input ends. Without the last line, the shell might replace itself with
// the child.
const exportScript = `#!/bin/sh
sh -c 'echo child started; read -r line'
echo script finished
`

// TestRunKeepsAScriptFromOutlivingItsLock follows the advice in "What a lock protects" for a Go program that starts a script.
func TestRunKeepsAScriptFromOutlivingItsLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	script := filepath.Join(t.TempDir(), "export.sh")
	writeScript(t, script, exportScript)
	command := []string{"leasehold", "run", "export/script", "--ttl", "1h", "--", script}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := w.startExporter(ctx, command)
	first.out.expect(t, "child started")
	cancel()

	next := w.startExporter(t.Context(), command)
	nextStarted := func() bool { return strings.Contains(next.out.String(), "child started") }
	nextWaits := func() bool { return strings.Contains(next.out.String(), `waiting: "export/script" is held`) }
	eventually(t, "the next command starts or waits", func() bool { return nextStarted() || nextWaits() })
	eventually(t, "the next child starts or the first ends", func() bool { return nextStarted() || first.hasEnded() })
	require.False(t, nextStarted(), "the next child has started; the first has ended: %v", first.hasEnded())
	require.Error(t, first.err)

	// The killed run has left its row. The test removes it, because a busy machine could outlast a TTL short enough to wait for.
	left, live := w.row("export/script")
	require.True(t, live)
	must(w.st.Release(t.Context(), []store.Claim{{Name: left.Name, Owner: left.Owner}}))

	next.out.expect(t, "child started")
	require.NoError(t, next.in.Close())
	eventually(t, "the next command ends", next.hasEnded)
	require.NoError(t, next.err)
	assert.Contains(t, next.out.String(), "script finished")
	w.requireEmpty()
}

// exporter is an instance of a Go service that runs a command under the lock "export".
type exporter struct {
	in    *os.File
	out   *watched
	ended chan struct{} // closed when Do has returned, and every process that inherited the output has ended
	err   error         // the result of Do, which is set before ended is closed
}

func (w *world) startExporter(ctx context.Context, command []string) *exporter {
	locks, err := mutex.New(w.st, mutex.Config{})
	require.NoError(w.t, err)

	// The command gets files. With any other writer, Run would wait for the script's child, and so delay an overlap.
	inRead, inWrite, err := os.Pipe()
	require.NoError(w.t, err)
	outRead, outWrite, err := os.Pipe()
	require.NoError(w.t, err)
	e := &exporter{in: inWrite, out: &watched{more: make(chan struct{})}, ended: make(chan struct{})}

	returned := make(chan struct{})
	go func() {
		defer close(returned)
		defer outWrite.Close()
		e.err = locks.Do(ctx, "export", func(ctx context.Context) error {
			cmd := exec.CommandContext(ctx, command[0], command[1:]...)
			cmd.Env = w.env
			cmd.Stdin, cmd.Stdout, cmd.Stderr = inRead, outWrite, outWrite
			return cmd.Run()
		})
	}()
	go func() {
		defer close(e.ended)
		_, _ = io.Copy(e.out, outRead)
		<-returned
	}()

	w.t.Cleanup(func() {
		inWrite.Close() // This also ends a child that has outlived its lock.
		<-e.ended
		inRead.Close()
		outRead.Close()
		assert.NoError(w.t, locks.Close(context.WithoutCancel(ctx)))
	})
	return e
}

func (e *exporter) hasEnded() bool {
	select {
	case <-e.ended:
		return true
	default:
		return false
	}
}
