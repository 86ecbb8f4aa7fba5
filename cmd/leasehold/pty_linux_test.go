package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/internal/testkit/freeze"
)

// terminal is a pseudo-terminal with a process in the foreground.
type terminal struct {
	t      *testing.T
	master *os.File
	out    *watched
	cmd    *exec.Cmd
	ended  chan struct{}
	at     time.Time
}

// terminal starts a command with its own session and terminal.
func (w *world) terminal(name string, args ...string) *terminal {
	w.t.Helper()
	return w.terminalOf(nil, name, args...)
}

// terminalOf does the same with a terminal of a given size and with a movable cursor.
func (w *world) terminalOf(size *pty.Winsize, name string, args ...string) *terminal {
	w.t.Helper()
	kind := "dumb"
	if size != nil {
		kind = "xterm"
	}
	cmd := exec.Command(name, args...)
	cmd.Env = append(slices.Clone(w.env), "PS1=prompt> ", "TERM="+kind, "HISTFILE=/dev/null")
	cmd.Dir = filepath.Dir(w.path)
	master, err := pty.StartWithSize(cmd, size)
	require.NoError(w.t, err)
	tt := &terminal{t: w.t, master: master, out: &watched{more: make(chan struct{})}, cmd: cmd, ended: make(chan struct{})}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		var chunk [4096]byte
		for {
			n, err := master.Read(chunk[:])
			_, _ = tt.out.Write(chunk[:n])
			if err != nil {
				return // EIO: the other end is closed
			}
		}
	}()
	go func() {
		defer close(tt.ended)
		_ = cmd.Wait()
		tt.at = time.Now()
	}()
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-tt.ended
		master.Close()
		<-copied
	})
	return tt
}

func (tt *terminal) write(keys string) {
	tt.t.Helper()
	_, err := tt.master.WriteString(keys)
	require.NoError(tt.t, err)
}

func (tt *terminal) expect(text string) {
	tt.t.Helper()
	tt.out.expect(tt.t, text)
}

// inFront returns the process group that gets the terminal's keys.
func (tt *terminal) inFront() int {
	tt.t.Helper()
	conn, err := tt.master.SyscallConn() // with Fd, a read would block even after Close
	require.NoError(tt.t, err)
	var pgid int
	var failed error
	err = conn.Control(func(fd uintptr) { pgid, failed = unix.IoctlGetInt(int(fd), unix.TIOCGPGRP) })
	require.NoError(tt.t, errors.Join(err, failed))
	return pgid
}

// expectForeground waits until a command is in the foreground, and has been continued after the stop that led to it. An
// earlier ^Z would have no effect.
func (tt *terminal) expectForeground(is func(group int) bool) {
	tt.t.Helper()
	eventually(tt.t, "the command is in the foreground", func() bool {
		group := tt.inFront()
		return is(group) && !slices.ContainsFunc(living(tt.t, group), func(pid int) bool { return processState(strconv.Itoa(pid)) == "T" })
	})
}

func (tt *terminal) wait() int {
	tt.t.Helper()
	select {
	case <-tt.ended:
		return tt.cmd.ProcessState.ExitCode()
	case <-time.After(eventLimit):
		require.Fail(tt.t, "does not end", "%s", tt.out)
		return -1
	}
}

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"
)

func TestTerminalInterrupt(t *testing.T) {
	t.Parallel()
	t.Run("^C once", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.terminal("leasehold", "run", "svc", "--", "sh", "-c",
			"trap 'echo stopping; sleep 0.5; leasehold show svc; exit 130' INT; echo ready; while :; do sleep 0.01; done")
		tt.expect("ready")
		tt.write(ctrlC)
		assert.Equal(t, 130, tt.wait())
		tt.expect("stopping")
		tt.expect("To break") // the lock was still held
		w.requireEmpty()
		assert.NoError(t, w.command("run", "svc", "--try", "--", "true").Run())
	})

	t.Run("^C twice", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.terminal("leasehold", "run", "svc", "--grace", "1h", "--", "sh", "-c",
			"trap 'echo stopping; sleep 1000' INT; echo ready; while :; do sleep 0.01; done")
		tt.expect("ready")
		tt.write(ctrlC)
		tt.expect("a second ^C kills it")
		again := time.Now()
		tt.write(ctrlC)
		assert.Equal(t, 130, tt.wait())
		t.Logf("ended %v after the second ^C", tt.at.Sub(again))
		w.requireEmpty()
		assert.NoError(t, w.command("run", "svc", "--try", "--", "true").Run())
	})

	t.Run("^C while waiting", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		w.hold("svc", time.Hour)
		tt := w.terminal("leasehold", "run", "svc", "--", "touch", "started")
		tt.expect("waiting")
		tt.write(ctrlC)
		assert.Equal(t, 130, tt.wait())
		assert.NoFileExists(t, filepath.Join(filepath.Dir(w.path), "started"))
	})

	t.Run("^C reaches only a command that reads", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.terminal("sh", "-c", `leasehold run svc --grace 0s -- sh -c 'trap "echo interrupted" INT; echo ready; read line; read line; echo got $line'
			echo code $?; read line; echo then $line`)
		tt.expect("ready")
		tt.expectForeground(func(front int) bool { return front != tt.cmd.Process.Pid })
		tt.write(ctrlC)
		tt.write("one\n") // if ^C arrives just before the read, the shell runs its trap after the line
		tt.expect("interrupted")
		tt.write("two\n")
		tt.expect("got ")
		tt.expect("code 0") // the grace is 0, so the CLI did not get the ^C
		// The script that runs the CLI can read again.
		tt.write("three\n")
		tt.expect("then ")
		assert.Zero(t, tt.wait())
	})
}

func TestTerminalSuspend(t *testing.T) {
	t.Parallel()
	t.Run("^Z and fg", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.shell()
		tt.write("mkfifo go; leasehold run svc -- sh -c 'echo rea''dy $$; read line <go; echo do''ne; exit 5'\n")
		group := tt.group()
		tt.write(ctrlZ)
		tt.expect("Stopped")
		eventually(t, "all are stopped", func() bool { return w.allStopped(group) })
		tt.write("echo >go & fg %leasehold\n")
		tt.expect("done")
		tt.write("echo code=$?\n")
		tt.expect("code=5")
		w.requireEmpty()
	})

	t.Run("^Z until the lock has expired, and fg", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.shell()
		tt.write("leasehold run svc --ttl 3s -- sh -c 'echo rea''dy $$; exec sleep 1000'\n")
		group := tt.group()
		require.NoError(t, freeze.BetweenWrites(t.Context(), w.path, func() {
			tt.write(ctrlZ)
			tt.expect("Stopped")
		}))
		eventually(t, "the group is dead", func() bool { return len(living(t, group)) == 0 })
		next := w.hold("svc", time.Hour)
		tt.write("fg\n")
		tt.expect("lost")
		tt.write("echo code=$?\n")
		tt.expect("code=79")
		row, held := w.row("svc")
		assert.True(t, held)
		assert.Equal(t, next.Owner, row.Owner)
	})

	t.Run("^Z of a command that reads, and fg", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.shell()
		tt.write("leasehold run svc -- sh -c 'echo rea''dy $$; read line; echo got=$line'\n")
		group := tt.group()
		tt.expectForeground(func(front int) bool { return front == group })
		tt.write(ctrlZ)
		tt.expect("Stopped")
		tt.write("fg\n")
		tt.expectForeground(func(front int) bool { return front == group })
		tt.write("word\n")
		tt.expect("got=word")
		tt.write("echo code=$?\n")
		tt.expect("code=0")
	})

	t.Run("list --watch, ^Z, fg and ^C", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		w.hold("svc", time.Hour)
		tt := w.shellOf(&pty.Winsize{Cols: 80, Rows: 24})
		tt.write("leasehold list --watch\n")
		tt.expect("HELD FOR")
		tt.write(ctrlZ)
		tt.expect("Stopped")
		before := tt.out.String()
		assert.Equal(t, 1, strings.Count(before, closeScreen), "the shell's screen is back")
		tt.write("fg\n")
		eventually(t, "the list is back", func() bool { return strings.Count(tt.out.String(), openScreen) == 2 })
		tt.write(ctrlC)
		tt.write("echo code=$?\n")
		tt.expect("code=0")
		after := tt.out.String()
		assert.Contains(t, after[strings.LastIndex(after, closeScreen):], "svc", "the last list stays on the shell's screen")
	})
}

func TestTerminalForeground(t *testing.T) {
	t.Parallel()
	t.Run("the command keeps the terminal", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.terminal("leasehold", "run", "svc", "--", "sh", "-c",
			"test -t 0 && test -t 1 && test -t 2 && echo all three; stty -echo; echo name?; read name; stty echo; echo hello $name")
		tt.expect("all three")
		tt.expect("name?")
		tt.write("world\n")
		tt.expect("hello world")
		assert.Zero(t, tt.wait())
		assert.NotContains(t, tt.out.String(), "world\r\nhello", "stty -echo works")
	})

	t.Run("a job in the background that reads stops until fg", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.shell()
		tt.write("leasehold run svc -- sh -c 'echo rea''dy $$; read line; echo got=$line' &\n")
		group := tt.group()
		eventually(t, "the CLI and the command are stopped", func() bool { return w.allStopped(group) })
		tt.write("while jobs -r | grep -q .; do :; done; fg\n") // after the shell has noticed it
		tt.expectForeground(func(front int) bool { return front == group })
		tt.write("word\n")
		tt.expect("got=word")
		tt.write("echo code=$?\n")
		tt.expect("code=0")
	})

	t.Run("the CLI does not stop for a command that has wanted the terminal and has ended", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		tt := w.shell()
		// The subshell hides the stop of the CLI from the shell.
		tt.write("mkfifo go; (leasehold run svc -- sh -c 'echo rea''dy $$; read line <go; read line'; echo code=$?)\n")
		group := tt.group()
		tool := parent(t, group)
		require.NoError(t, unix.Kill(tool, unix.SIGSTOP))
		eventually(t, "the CLI is stopped", func() bool { return processState(strconv.Itoa(tool)) == "T" })
		require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(w.path), "go"), []byte("\n"), 0o600))
		eventually(t, "the command is stopped", func() bool { return w.allStopped(group) })
		require.NoError(t, unix.Kill(-group, unix.SIGTERM))
		require.NoError(t, unix.Kill(-group, unix.SIGCONT))
		eventually(t, "the command has ended", func() bool { return len(living(t, group)) == 0 })
		require.NoError(t, unix.Kill(tool, unix.SIGCONT))
		tt.expect("code=143")
		w.requireEmpty()
	})
}

// shell starts an interactive shell with job control.
func (w *world) shell() *terminal {
	w.t.Helper()
	return w.shellOf(nil)
}

func (w *world) shellOf(size *pty.Winsize) *terminal {
	w.t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		w.t.Skip("no bash")
	}
	tt := w.terminalOf(size, bash, "--norc", "--noprofile", "-i")
	tt.expect("prompt>")
	return tt
}

// group reads "ready PID" and returns that command's process group.
func (tt *terminal) group() int {
	tt.t.Helper()
	var pid int
	eventually(tt.t, "ready", func() bool {
		_, rest, found := strings.Cut(tt.out.String(), "ready ")
		number, _, whole := strings.Cut(rest, "\r\n")
		if !found || !whole {
			return false
		}
		var err error
		pid, err = strconv.Atoi(number)
		return err == nil
	})
	group, err := unix.Getpgid(pid)
	require.NoError(tt.t, err)
	return group
}

// allStopped reports whether the CLI and its group are stopped, except for the supervisor.
func (w *world) allStopped(group int) bool {
	n := 0
	for _, pid := range living(w.t, group) {
		if pid == group {
			pid = parent(w.t, group)
		}
		if processState(strconv.Itoa(pid)) != "T" {
			return false
		}
		n++
	}
	return n > 1
}

// parent returns the parent of a process.
func parent(t *testing.T, pid int) int {
	t.Helper()
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	require.NoError(t, err)
	ppid, err := strconv.Atoi(strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))[1])
	require.NoError(t, err)
	return ppid
}
