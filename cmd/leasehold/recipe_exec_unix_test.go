//go:build unix

package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

// exportScript has a child that works until it reads a line, even after SIGTERM. Without the last line, the shell might
// replace itself with the child.
const exportScript = `#!/bin/sh
sh -c 'trap "" TERM; echo $$ child started; read -r line'
echo script finished
`

// TestRunKeepsAScriptFromOutlivingItsLock follows the advice in "What a lock protects" for a Go program that starts a script.
// The TTL is an hour, so the next command starts in time only if it need not wait for an expiry.
func TestRunKeepsAScriptFromOutlivingItsLock(t *testing.T) {
	t.Parallel()
	advice := excerpt(t, repositoryFile("docs/using.md"), `cmd.Cancel = (.*)`)
	require.Equal(t, "func() error { return cmd.Process.Signal(syscall.SIGTERM) }", advice, "startExporter has a copy")

	w := newWorld(t)
	script := filepath.Join(t.TempDir(), "export.sh")
	writeScript(t, script, exportScript)
	command := []string{"leasehold", "run", "export/script", "--ttl", "1h", "--grace", "200ms", "--", script}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := w.startExporter(ctx, command)
	first.out.expect(t, "child started")
	firstChild := must(strconv.Atoi(excerpt(t, first.out.String(), `(\d+) child started`)))
	cancel()

	next := w.startExporter(t.Context(), command)
	next.out.expect(t, "child started")
	require.True(t, isGone(firstChild), "two children work at once")
	eventually(t, "the first command ends", first.hasEnded)
	require.Error(t, first.err)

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
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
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
