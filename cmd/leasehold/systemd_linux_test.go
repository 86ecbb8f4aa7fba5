package main

import (
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// resourceCalls are the calls of systemd's set @resources that exist on every architecture.
var resourceCalls = []uint32{
	unix.SYS_IOPRIO_SET, unix.SYS_MBIND, unix.SYS_MIGRATE_PAGES, unix.SYS_MOVE_PAGES, unix.SYS_SCHED_SETAFFINITY,
	unix.SYS_SCHED_SETATTR, unix.SYS_SCHED_SETPARAM, unix.SYS_SCHED_SETSCHEDULER, unix.SYS_SET_MEMPOLICY, unix.SYS_SETPRIORITY,
}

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

// A run may wait for the database for half of its minimum hold, so only the other half can absorb a late timer.
func TestTimerSampleOutlastsALateTimer(t *testing.T) {
	const defaultAccuracy = time.Minute // see AccuracySec in systemd.timer(5)
	hold := excerpt(t, repositoryFile("examples/schedulers.md"), `ExecStart=.* --min-hold (\S+)`)
	assert.Greater(t, must(time.ParseDuration(hold))/2, defaultAccuracy)
}
