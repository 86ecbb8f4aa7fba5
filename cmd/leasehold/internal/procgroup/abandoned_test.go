//go:build linux

package procgroup_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

// killSupervisor kills the supervisor alone, and waits for the end of the group.
func (tl *tool) killSupervisor() {
	tl.t.Helper()
	require.NoError(tl.t, unix.Kill(tl.group, unix.SIGKILL))
	tl.event(procgroup.Exited)
	assert.Equal(tl.t, procgroup.ErrSupervisorDied.Error(), tl.event(procgroup.Gone).Err)
}

// A listing sees only the zombies of a chain of forks. This worker imitates that with a false entry in /proc.
func TestOrphanCountsEvenAsAZombie(t *testing.T) {
	tl := startToolWithMounts(t)
	worker := tl.startWorker("(setsid WORK &); exec sleep 100")
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", worker))
	require.NoError(t, err)
	zombie := filepath.Join(t.TempDir(), "stat")
	rest := strings.Fields(string(stat))[4:]
	require.NoError(t, os.WriteFile(zombie, fmt.Appendln(nil, worker, "(sleep) Z", tl.pid(), strings.Join(rest, " ")), 0o600))
	tl.do(order{Do: "mount", Argv: []string{zombie, fmt.Sprintf("/proc/%d/stat", worker)}})

	tl.killSupervisor()
	assert.Equal(t, unix.ESRCH, unix.Kill(worker, 0))
}

func TestHelperOfAnEntrypointOutlivesTheSupervisor(t *testing.T) {
	// Each helper prints its process ID, and then keeps leaving orphans.
	const loop = `sh -c 'echo $$; while :; do (%s &); sleep 0.01; done' &`
	for name, helper := range map[string]string{
		"in the CLI's process group":   fmt.Sprintf(loop, "sleep 0.1"),
		"in its own process group":     "timeout 100 " + fmt.Sprintf(loop, "sleep 0.1"),
		"in its own session":           "setsid " + fmt.Sprintf(loop, "sleep 0.1"),
		"with orphans in new groups":   "setsid " + fmt.Sprintf(loop, "timeout 1 sleep 0.1"),
		"with orphans in new sessions": fmt.Sprintf(loop, "setsid sleep 0.1"),
	} {
		t.Run(name, func(t *testing.T) {
			tl := startTool(t, func(cmd *exec.Cmd) {
				cmd.Args = []string{"sh", "-c", helper + ` exec "$0"`, cmd.Path}
				cmd.Path, cmd.Err = exec.LookPath("sh")
			})
			pid, err := strconv.Atoi(tl.line())
			require.NoError(t, err)
			defer unix.Kill(pid, unix.SIGKILL)

			const tick = 10 * time.Millisecond // the resolution of start times
			older := procgroup.BootClock() + tick
			eventually(t, "the helper counts as older", func() bool { return procgroup.BootClock() > older })
			tl.start()
			worker := tl.startWorker("(setsid WORK &); exec sleep 100")
			eventually(t, "the CLI has adopted an orphan of the helper", func() bool {
				return slices.ContainsFunc(processes(), func(p process) bool {
					return p.parent == tl.pid() && strings.HasSuffix(p.args, "sleep 0.1")
				})
			})

			tl.killSupervisor()
			assert.EqualValues(t, 'Z', state(worker))
			assert.NotContains(t, "ZT", string(state(pid)), "the helper works on")
		})
	}
}
