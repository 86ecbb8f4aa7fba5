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
