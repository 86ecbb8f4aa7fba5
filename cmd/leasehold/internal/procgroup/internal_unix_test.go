//go:build linux || darwin

package procgroup

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestSearch(t *testing.T) {
	assert.Contains(t, search("sh", nil), "bin/sh", "without a PATH")

	directory := t.TempDir()
	plain := filepath.Join(directory, "sh")
	require.NoError(t, os.WriteFile(plain, nil, 0o644))
	assert.Equal(t, "/bin/sh", search("sh", []string{"PATH=" + directory + ":/bin"}), "an executable file comes first")
	for _, name := range []string{"sh", plain} {
		c, err := findCommand([]string{name}, []string{"PATH=" + directory})
		require.NoError(t, err, "the kernel decides whether it may be executed")
		assert.Equal(t, plain, c.Path)
	}
}

func TestReadDeadline(t *testing.T) {
	ends := make([]int, 2)
	require.NoError(t, unix.Pipe(ends))
	defer unix.Close(ends[0])
	require.NoError(t, unix.SetNonblock(ends[0], true))
	read := func(deadline time.Duration) (time.Duration, bool) { return readDeadline(ends[0], deadline) }
	write := func(n int) {
		for i := range n {
			_, err := unix.Write(ends[1], binary.NativeEndian.AppendUint64(nil, uint64(1000+i)))
			require.NoError(t, err)
		}
	}

	last, open := read(5)
	assert.Equal(t, time.Duration(5), last, "nothing was sent")
	assert.True(t, open)
	for _, n := range []int{1, 2, 63, 64, 65, 200} {
		write(n)
		last, open = read(5)
		assert.Equal(t, time.Duration(1000+n-1), last, "the last of %d", n)
		assert.True(t, open)
	}
	write(2)
	require.NoError(t, unix.Close(ends[1]))
	_, open = read(5)
	assert.False(t, open)
}

// The test's parent stands for a CLI whose feed has closed, but whose exit has not finished.
func TestKillWaitsForTheExitOfTheCLI(t *testing.T) {
	for range 3 { // A busy machine can make one call slow, even if it does not wait.
		ends := make([]int, 2)
		require.NoError(t, unix.Pipe(ends))
		require.NoError(t, unix.Close(ends[1]))

		began := BootClock()
		var waiting sync.WaitGroup
		waiting.Go(func() { awaitDeadline(uintptr(ends[0])) }) // It changes the priority of its thread.
		waiting.Wait()
		assert.GreaterOrEqual(t, BootClock()-began, exitLimit-time.Millisecond)
		require.NoError(t, unix.Close(ends[0]))
	}
}

// startShellAs starts a shell with the given argv[0], which runs until the end of the test.
func startShellAs(t *testing.T, argv0 string) *process {
	cmd := exec.Command("bash", "-c", "echo; read -r _ || true")
	cmd.Args[0] = argv0
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		assert.NoError(t, input.Close())
		assert.NoError(t, cmd.Wait())
	})

	_, err = output.Read(make([]byte, 1)) // the arguments cannot be read before the exec has finished
	require.NoError(t, err)
	p, ok := readProcess(cmd.Process.Pid)
	require.True(t, ok)
	return &p
}

// All these processes have the name of one file, as every leasehold process does on macOS.
func TestNestedRunIsRecognizedWithoutTheNameOfItsSupervisor(t *testing.T) {
	outer := &tree{supervisor: startShellAs(t, supervisorName).pid}
	cli := startShellAs(t, "leasehold")
	supervisor := startShellAs(t, supervisorName)
	supervisor.above = cli
	command := startShellAs(t, "job")
	command.above = supervisor

	assert.False(t, outer.isNested(*cli))
	assert.False(t, outer.isNested(process{above: cli}), "nobody forwards a signal to the CLI's other children")
	assert.True(t, outer.isNested(*command))
	assert.True(t, outer.isNested(process{above: command}))
	assert.False(t, outer.isNested(process{above: &process{pid: -1}}), "the parent's arguments cannot be read")
}

func TestSignalSparesAProcessWithAReusedPID(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	require.NoError(t, cmd.Start())
	current, ok := readProcess(cmd.Process.Pid)
	require.True(t, ok)

	former := current
	former.started--
	former.signal(unix.SIGKILL)
	current.signal(unix.SIGTERM)
	require.EqualError(t, cmd.Wait(), "signal: terminated")
}

func TestKillSparesAProcessGroupWithAReusedID(t *testing.T) {
	for want, age := range map[string]int64{"signal: killed": 0, "signal: terminated": 1} {
		cmd := exec.CommandContext(t.Context(), "sleep", "1000")
		cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
		require.NoError(t, cmd.Start())
		current, ok := readProcess(cmd.Process.Pid)
		require.True(t, ok)

		listed := current
		listed.started -= age
		listed.killGroup()
		current.signal(unix.SIGTERM)
		require.EqualError(t, cmd.Wait(), want)
	}
}
