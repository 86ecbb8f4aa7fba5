package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/store"
)

// resourceCalls are the calls of systemd's set @resources that exist on every architecture.
var resourceCalls = []uint32{
	unix.SYS_IOPRIO_SET, unix.SYS_MBIND, unix.SYS_MIGRATE_PAGES, unix.SYS_MOVE_PAGES, unix.SYS_SCHED_SETAFFINITY,
	unix.SYS_SCHED_SETATTR, unix.SYS_SCHED_SETPARAM, unix.SYS_SCHED_SETSCHEDULER, unix.SYS_SET_MEMPOLICY, unix.SYS_SETPRIORITY,
}

// pidfdCalls are missing from systemd's set @system-service on RHEL 8.
var pidfdCalls = []uint32{unix.SYS_PIDFD_OPEN, unix.SYS_PIDFD_SEND_SIGNAL, unix.SYS_PIDFD_GETFD}

// forbid makes the calls fatal for the current goroutine's thread, and for the processes that it starts. The thread
// stays locked, so no other goroutine ever uses it.
func forbid(calls []uint32) error {
	runtime.LockOSThread()
	loadCallNumber := unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}
	kill := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_KILL_PROCESS}
	allow := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}

	steps := []unix.SockFilter{loadCallNumber}
	for _, call := range calls {
		skipUnlessEqual := unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1}
		steps = append(steps, skipUnlessEqual, kill)
	}
	steps = append(steps, allow)

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	filter := &unix.SockFprog{Len: uint16(len(steps)), Filter: &steps[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(filter)))
	if errno != 0 {
		return errno
	}
	return nil
}

func TestRunWorksUnderASystemCallFilter(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if err := forbid(resourceCalls); err != nil {
		t.Skip("this system has no seccomp filters:", err)
	}

	cmd := exec.CommandContext(t.Context(), "leasehold", "run", "job", "--", "grep", "Seccomp:", "/proc/self/status")
	cmd.Env = w.env
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.Equal(t, "Seccomp:\t2\n", string(output), "the command has run, and under the filter")
	w.requireEmpty()
}

// startWithout starts a CLI process for which the calls are fatal. The test's own goroutine can still make them.
func (w *world) startWithout(calls []uint32, args ...string) *tool {
	// On its first use, package os tries the pidfd calls. That must not happen under the filter.
	require.NoError(w.t, must(os.FindProcess(os.Getpid())).Release())

	var tl *tool
	var err error
	var starting sync.WaitGroup
	starting.Go(func() {
		err = forbid(calls)
		if err == nil {
			tl = w.start(args...)
		}
	})
	starting.Wait()

	if err != nil {
		w.t.Skip("this system has no seccomp filters:", err)
	}
	require.NotNil(w.t, tl, "the CLI has not started")
	return tl
}

func TestRunEndsItsCommandUnderASystemCallFilter(t *testing.T) {
	t.Parallel()

	// The command is a script, because a Go program would make pidfd calls for its child. The child has its own session, so
	// a signal to the command's process group misses it.
	const script = `trap "" TERM; setsid sh -c 'echo $PPID; echo $$; exec sleep 1000' & wait`
	calls := slices.Concat(resourceCalls, pidfdCalls)

	terminate := func(_ *world, tl *tool) { tl.signal(syscall.SIGTERM) }
	kill := func(_ *world, tl *tool) { tl.signal(syscall.SIGKILL) }
	deleteRow := func(w *world, _ *tool) {
		row, _ := w.row("job")
		must(w.st.Release(w.t.Context(), []store.Claim{{Name: row.Name, Owner: row.Owner}}))
	}

	for name, test := range map[string]struct {
		ttl  string // short only where the CLI has to notice a loss
		end  func(*world, *tool)
		code int
	}{
		"the command ignores SIGTERM": {"1h", terminate, 128 + int(syscall.SIGTERM)},
		"the CLI is killed":           {"1h", kill, -1},
		"the lock is lost":            {"6s", deleteRow, codeLost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			tl := w.startWithout(calls, "run", "job", "--ttl", test.ttl, "--grace", "100ms", "--", "sh", "-c", script).ready()
			_, livingChild := watchGroup(t, []int{must(strconv.Atoi(tl.line()))})
			require.Contains(t, proc(t, tl.supervisor, "status"), "Seccomp:\t2")

			test.end(w, tl)
			assert.Equal(t, test.code, tl.wait(), "stderr: %s", tl.errs)
			tl.gone()
			eventually(t, "the child is gone", func() bool { return len(livingChild()) == 0 })
		})
	}
}

func TestServiceSampleAcceptsAStoppedStandby(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.hold("app-leader", time.Hour)
	standby := w.start("run", "app-leader", "--", "true")
	standby.errs.expect(t, "waiting")
	require.NoError(t, standby.cmd.Process.Signal(syscall.SIGTERM))
	<-standby.ended

	accepted := excerpt(t, repositoryFile("docs/command-line.md"), `SuccessExitStatus=(.*)`)
	assert.Contains(t, strings.Fields(accepted), strconv.Itoa(standby.code))
}

func TestTimerSampleSaysWhyAStartIsSkipped(t *testing.T) {
	t.Parallel()
	page := withRecentSchedule(repositoryFile("examples/schedulers.md"))
	args := shellWords(excerpt(t, page, `ExecStart=\S+ (.* --) `) + " true")
	f := fleetOnFile(t)
	f.tool(args...)

	code, _, journal := inProcess(t, f.env, args...)
	assert.Equal(t, excerpt(t, page, `SuccessExitStatus=(.*)`), strconv.Itoa(code))
	assert.Contains(t, journal, "has taken the tick")
}

func TestContainerSampleRunsATickOnce(t *testing.T) {
	t.Parallel()
	page := withRecentSchedule(repositoryFile("examples/schedulers.md"))
	var entrypoint []string
	require.NoError(t, json.Unmarshal([]byte(excerpt(t, page, `ENTRYPOINT (.*)`)), &entrypoint))
	args := slices.Concat(entrypoint[1:], []string{"echo", "ran"})
	f := fleetOnFile(t)
	assert.Equal(t, "ran\n", f.tool(args...))

	code, output, _ := inProcess(t, f.env, args...)
	assert.Equal(t, codeHeld, code)
	assert.Empty(t, output)
}
