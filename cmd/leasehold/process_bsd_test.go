//go:build unix && !linux

package main

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// living returns the processes of a group that are not dead.
func living(t *testing.T, group int) (pids []int) {
	t.Helper()
	for line := range strings.Lines(ps(t, "-A", "-o", "pid=", "-o", "pgid=", "-o", "state=")) {
		var pid, pgid int
		var state string
		if _, err := fmt.Sscan(line, &pid, &pgid, &state); err == nil && pgid == group && state[0] != 'Z' {
			pids = append(pids, pid)
		}
	}
	return pids
}

func commandLineOf(t *testing.T, pid int) string { return ps(t, "ww", strconv.Itoa(pid)) }
func environmentOf(t *testing.T, pid int) string { return ps(t, "eww", strconv.Itoa(pid)) }

func ps(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("ps", args...).Output()
	require.NoError(t, err)
	return string(out)
}
