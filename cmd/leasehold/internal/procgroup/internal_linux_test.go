package procgroup

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestIsProcess(t *testing.T) {
	for _, name := range directoryNames("/proc/self/task") {
		id, err := strconv.Atoi(name)
		require.NoError(t, err)
		assert.Equal(t, id == os.Getpid(), isProcess(id))
	}

	zombie := exec.Command("true")
	require.NoError(t, zombie.Start())
	require.NoError(t, unix.Waitid(unix.P_PID, zombie.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil))
	assert.True(t, isProcess(zombie.Process.Pid), "a zombie")
	require.NoError(t, zombie.Wait())
}

func TestProcessIsKeptIfAFilterRefusesTgkill(t *testing.T) {
	for _, errno := range []unix.Errno{unix.EPERM, unix.ENOSYS} {
		t.Run(unix.ErrnoName(errno), func(t *testing.T) {
			runtime.LockOSThread() // The thread ends with this goroutine, and the filter with it.
			steps := []unix.SockFilter{
				{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
				{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_TGKILL, Jf: 1},
				{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
				{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
			}
			filter := &unix.SockFprog{Len: uint16(len(steps)), Filter: &steps[0]}
			require.NoError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
			_, _, refused := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(filter)))
			if refused != 0 {
				t.Skip("this system has no seccomp filters: ", refused)
			}
			assert.True(t, isProcess(os.Getpid()))
		})
	}
}

func TestOnlyOrphansOfTheCommandCount(t *testing.T) {
	const began, helper, fresh = 1000, 1 << 23, 1<<23 + 1 // No real process has such an ID.
	session, err := unix.Getsid(0)
	require.NoError(t, err)
	tr := &tree{older: []process{{group: helper, session: helper}, {group: helper - 1, session: session}}}
	tr.abandoned.Store(true)

	for name, test := range map[string]struct {
		orphan process
		counts bool
	}{
		"a new process group":      {process{group: fresh, session: session, started: began}, true},
		"a new session":            {process{group: fresh, session: fresh, started: began}, true},
		"a zombie":                 {process{group: fresh, session: fresh, started: began, dead: true}, true},
		"an older process":         {process{group: fresh, session: fresh, started: began - 1}, false},
		"the CLI's process group":  {process{group: unix.Getpgrp(), session: session, started: began}, false},
		"a helper's process group": {process{group: helper - 1, session: session, started: began}, false},
		"a helper's session":       {process{group: fresh, session: helper, started: began}, false},
	} {
		test.orphan.parent = os.Getpid()
		assert.Equal(t, test.counts, tr.lostParent(test.orphan, began), name)
	}

	orphan := process{parent: os.Getpid(), group: fresh, session: fresh, started: began}
	assert.False(t, new(tree).lostParent(orphan, began), "a living supervisor adopts the command's orphans itself")

	orphan.parent = helper
	assert.False(t, tr.lostParent(orphan, began), "the child of a helper is no orphan")
}

// The test stands for the CLI, and its children for the supervisor and the orphans.
func TestGroupIsGoneOnlyAfterTheSupervisorAndItsOrphans(t *testing.T) {
	if !listsChildren(os.Getpid()) {
		t.Skip("the kernel does not list children")
	}
	start := func() int {
		cmd := exec.Command("sleep", "100")
		cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
		require.NoError(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		return cmd.Process.Pid
	}
	tr := &tree{supervisor: start()}
	tr.abandoned.Store(true)
	assert.False(t, tr.killOrphans(), "the supervisor may still have children")

	tr.killSupervisor()
	require.NoError(t, unix.Waitid(unix.P_PID, tr.supervisor, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil))
	orphans := []int{start(), start(), start()}
	poll(tr.killOrphans)
	for _, pid := range orphans {
		assert.Equal(t, unix.ESRCH, unix.Kill(pid, 0))
	}
	assert.NoError(t, unix.Kill(tr.supervisor, 0), "the supervisor's ID stays reserved")
}
