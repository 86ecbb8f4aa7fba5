//go:build linux

package procgroup_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

// startToolWithMounts starts a tool and its group in a mount namespace, in which the test can replace parts of /proc.
func startToolWithMounts(t *testing.T) *tool {
	t.Helper()
	if _, err := os.Stat("/proc/thread-self/children"); err != nil {
		t.Skip("the kernel does not list children: ", err)
	}
	unshare := []string{"unshare", "--mount", "--map-root-user"}
	probe := []string{"mount", "--bind", os.DevNull, fmt.Sprintf("/proc/%d/stat", os.Getpid())}
	if err := exec.Command(unshare[0], append(unshare[1:], probe...)...).Run(); err != nil {
		t.Skip("cannot mount over /proc: ", err)
	}

	tl := startTool(t, func(cmd *exec.Cmd) {
		cmd.Args = append(slices.Clip(unshare), cmd.Path)
		cmd.Path, cmd.Err = exec.LookPath(unshare[0])
	})
	tl.start()
	return tl
}

// hangAt makes each listing hang that reads the given process. It returns the FIFO that such a listing waits for.
func (tl *tool) hangAt(pid int) string {
	tl.t.Helper()
	fifo := filepath.Join(tl.t.TempDir(), "stat")
	require.NoError(tl.t, unix.Mkfifo(fifo, 0o600))
	tl.do(order{Do: "mount", Argv: []string{fifo, fmt.Sprintf("/proc/%d/stat", pid)}})
	return fifo
}

// hangAtChildrenOf makes each kill hang when it looks for the children of the given process.
func (tl *tool) hangAtChildrenOf(pid int) {
	tl.t.Helper()
	fifo := filepath.Join(tl.t.TempDir(), "children")
	require.NoError(tl.t, unix.Mkfifo(fifo, 0o600))
	tl.do(order{Do: "mount", Argv: []string{fifo, fmt.Sprintf("/proc/%d/task/%[1]d/children", pid)}})
}

// hideChildren simulates a kernel without CONFIG_PROC_CHILDREN.
func (tl *tool) hideChildren() {
	tl.t.Helper()
	tl.do(order{Do: "mount", Argv: []string{tl.t.TempDir(), fmt.Sprintf("/proc/%d/task", tl.group)}})
}

// kills are the ways in which a group is killed while its supervisor lives.
var kills = map[string]func(*tool){
	"Kill":              func(tl *tool) { tl.do(order{Do: "in background", Order: &order{Do: "kill"}}) },
	"the CLI is killed": func(tl *tool) { tl.kill(unix.SIGKILL) },
	"the deadline":      func(tl *tool) { tl.do(order{Do: "deadline"}) },
}

func TestListingReadsNoUnrelatedProcess(t *testing.T) {
	tl := startToolWithMounts(t)
	tl.hangAt(os.Getpid())
	tl.startWorker("timeout 100 setsid -w WORK; exit")
	assert.Len(t, tl.do(order{Do: "processes"}).Left, 3)

	require.NoError(t, unix.Kill(tl.group, unix.SIGKILL))
	tl.event(procgroup.Exited)
	tl.event(procgroup.Gone)
}

func TestKillNeedsNoListing(t *testing.T) {
	// Each shell would print something if it could catch the signal, if it outlived its child, or if its input ended.
	const script = `trap 'echo trap' EXIT
		sleep 100 | (
			trap 'echo trap' EXIT
			timeout 100 setsid -w bash -c 'trap "echo trap" EXIT; echo ready; cat; echo next'
			echo next
		)
		echo next`
	for name, kill := range kills {
		t.Run(name, func(t *testing.T) {
			tl := startToolWithMounts(t)
			require.Equal(t, "ready", tl.run("bash", "-c", script))
			tl.do(order{Do: "mute"})
			tl.hangAt(tl.group)
			kill(tl)
			assert.Empty(t, tl.rest(), "the output ends with the last process")
		})
	}
}

func TestKillStopsEachProcessBeforeAnyDies(t *testing.T) {
	for _, name := range []string{"Kill", "the deadline"} {
		t.Run(name, func(t *testing.T) {
			tl := startToolWithMounts(t)
			last := tl.startWorker("(WORK; exit); exit")
			tl.hangAtChildrenOf(last)
			kills[name](tl)
			eventually(t, "both shells and the worker are stopped", func() bool {
				running := func(p process) bool { return p.state != 'T' }
				return len(slices.DeleteFunc(members(tl.group), running)) == 3
			})
		})
	}
}

// gVisor lists every thread of a child. A false list of the command's children imitates that.
func TestListingShowsNoThread(t *testing.T) {
	tl := startToolWithMounts(t)
	// The child is a second tool, which has several threads once it replies to an order.
	reply := tl.run("sh", "-c", `(echo {}; exec sleep 100) | "$0" 3<&0 4>&1 & wait`, toolCommand(t).Path)
	require.Contains(t, reply, "unknown order")
	before := tl.do(order{Do: "processes"}).Left

	var list []byte
	for _, p := range before[1:] {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID))
		require.NoError(t, err)
		for _, thread := range threads {
			list = fmt.Append(list, thread.Name(), " ")
		}
	}
	children := filepath.Join(t.TempDir(), "children")
	require.NoError(t, os.WriteFile(children, list, 0o600))
	tl.do(order{Do: "mount", Argv: []string{children, fmt.Sprintf("/proc/%d/task/%[1]d/children", before[0].PID)}})
	assert.Len(t, tl.do(order{Do: "processes"}).Left, len(before))
}

func TestListingDelaysNoDeadline(t *testing.T) {
	for _, slow := range []order{{Do: "processes"}, {Do: "signal"}, {Do: "end leftovers"}} {
		t.Run(slow.Do, func(t *testing.T) {
			tl := startToolWithMounts(t)
			command := tl.runSleep()
			fifo := tl.hangAt(command)
			tl.do(order{Do: "in background", Order: &slow})
			// Opening the FIFO waits for the listing, which then hangs until the FIFO is closed.
			listing := bounded(t, "listing", func() *os.File {
				f, _ := os.OpenFile(fifo, os.O_WRONLY, 0)
				return f
			})
			defer listing.Close()

			tl.do(order{Do: "deadline"})
			assert.Equal(t, unix.SIGKILL, tl.event(procgroup.Exited).Signal)
			require.NoError(t, listing.Close())
			assert.Equal(t, procgroup.ErrDeadline.Error(), tl.event(procgroup.Gone).Err)
		})
	}
}

func TestLeftoverThatNoListingShows(t *testing.T) {
	tl := startToolWithMounts(t)
	worker := tl.startWorker("WORK &")
	tl.event(procgroup.Exited)
	tl.do(order{Do: "mount", Argv: []string{os.DevNull, fmt.Sprintf("/proc/%d/stat", worker)}})
	require.Empty(t, tl.do(order{Do: "processes"}).Left)

	tl.do(order{Do: "end leftovers", Signal: unix.SIGKILL})
	assert.Empty(t, tl.event(procgroup.Gone).Err)
}

func TestKernelThatListsNoChildren(t *testing.T) {
	t.Run("the whole table is read", func(t *testing.T) {
		tl := startToolWithMounts(t)
		tl.hideChildren()
		worker := tl.startWorker("setsid WORK & wait")
		tl.do(order{Do: "deadline"})
		eventually(t, "the worker is dead", func() bool { return state(worker) == 'Z' })
	})

	t.Run("the command and its process group are stopped before the listing", func(t *testing.T) {
		for _, script := range []string{"exec WORK", "exec timeout 100 WORK"} {
			tl := startToolWithMounts(t)
			tl.hideChildren()
			worker := tl.startWorker(script)
			tl.hangAt(os.Getpid())
			tl.do(order{Do: "deadline"})
			eventually(t, "the worker is stopped", func() bool { return state(worker) == 'T' })
		}
	})
}
