//go:build linux

package procgroup_test

import (
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

func TestProcessesThatLeaveTheGroup(t *testing.T) {
	t.Run("are reaped when they end", func(t *testing.T) {
		tl := startTool(t, nil)
		tl.start()
		tl.sh(makeOrphans)
		noOrphans(t, tl)
	})

	t.Run("children of the CLI itself are not reaped", func(t *testing.T) {
		tl := startTool(t, nil)
		tl.start()
		tl.sh("echo ready; exec sleep 1000")
		for range 50 {
			tl.do(order{Do: "subprocess", Argv: []string{"/bin/true"}})
		}
	})
}

// makeOrphans creates orphans in other sessions and groups. They end at once, except for one that ends after 100 ms.
const makeOrphans = `for i in 1 2 3; do setsid sh -c 'sh -c "exit 1" & exit' & done
	(set -m; sh -c "exit 1" & exit)
	setsid sh -c 'sleep 0.1 & echo ready' &
	wait; exec sleep 1000`

// noOrphans waits until the supervisor and the command are the only children of the CLI and the supervisor.
func noOrphans(t *testing.T, tl *tool) {
	t.Helper()
	eventually(t, "orphans are reaped", func() bool {
		children := 0
		for _, p := range processes() {
			if p.parent == tl.pid() || p.parent == tl.group {
				children++
			}
		}
		return children == 2
	})
}

func TestProcessOne(t *testing.T) {
	unshare := []string{"unshare", "--pid", "--fork", "--mount-proc", "--kill-child=KILL"}
	if exec.Command(unshare[0], append(unshare[1:], "true")...).Run() != nil {
		unshare = append(unshare, "--map-root-user")
		if err := exec.Command(unshare[0], append(unshare[1:], "true")...).Run(); err != nil {
			t.Skip("no pid namespace available: ", err)
		}
	}
	container := func(cmd *exec.Cmd) {
		cmd.Args = append(slices.Clip(unshare), cmd.Path)
		cmd.Path, cmd.Err = exec.LookPath(unshare[0])
	}

	t.Run("reaps orphans", func(t *testing.T) {
		tl := startTool(t, container)
		tl.do(order{Do: "hear", Signal: unix.SIGTERM})
		tl.below()
		tl.start()
		tl.sh(makeOrphans)
		noOrphans(t, tl)
		tl.do(order{Do: "signal", Signal: unix.SIGTERM})
		assert.Equal(t, 128+15, tl.event(procgroup.Exited).Code)
		assert.Empty(t, tl.event(procgroup.Gone).Err)
	})

	t.Run("clears leftovers", func(t *testing.T) {
		tl := startTool(t, container)
		tl.do(order{Do: "hear", Signal: unix.SIGTERM})
		tl.below()
		tl.start()
		tl.sh("sleep 1000 & echo ready; exit 7")
		assert.Equal(t, 7, tl.event(procgroup.Exited).Code)
		tl.do(order{Do: "end leftovers", Signal: unix.SIGKILL})
		assert.Empty(t, tl.event(procgroup.Gone).Err)
		assert.Empty(t, members(tl.group))
	})

	t.Run("without /proc", func(t *testing.T) {
		tl := startTool(t, func(cmd *exec.Cmd) {
			container(cmd)
			cmd.Args = slices.Insert(cmd.Args, len(unshare), "sh", "-c", `mount -t tmpfs none /proc && exec "$0"`)
		})
		assert.Contains(t, tl.try(order{Do: "start"}).Err, "/proc must be mounted")
	})

	t.Run("with the process table of another pid namespace", func(t *testing.T) {
		tl := startTool(t, func(cmd *exec.Cmd) {
			cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID}
			if unix.Geteuid() != 0 {
				cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
			}
		})
		tl.start()
		tl.sh("trap '' VTALRM; " + behind(stubborn) + "; exit 7") // Only SIGKILL can end it.
		assert.Equal(t, 7, tl.event(procgroup.Exited).Code)
		tl.do(order{Do: "end leftovers", Signal: unix.SIGKILL})
		assert.Empty(t, tl.event(procgroup.Gone).Err)
		assert.Empty(t, members(tl.group))
	})
}
