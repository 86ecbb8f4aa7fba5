package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// This file has the private network of TestPacketLoss, and its faults.

// outerNamespacesVar is set in the processes that have a private network. It names the namespaces that they have left.
const outerNamespacesVar = "LEASEHOLD_TEST_OUTER_NAMESPACES"

func namespaces(t *testing.T) (names []string) {
	for _, kind := range []string{"net", "mnt"} {
		name, err := os.Readlink("/proc/self/ns/" + kind)
		require.NoError(t, err)
		names = append(names, name)
	}
	return names
}

func requirePrivateNamespaces(t *testing.T) {
	for _, name := range namespaces(t) {
		require.NotContains(t, os.Getenv(outerNamespacesVar), name, "the machine's own network and mounts must not be changed")
	}
}

// runInPrivateNetwork runs the test again in a new network namespace, or skips it if that is not possible.
func runInPrivateNetwork(t *testing.T) {
	isolated := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	probe := exec.CommandContext(t.Context(), "sh", "-c", "ip link set lo up && ss && nft add table ip probe")
	probe.SysProcAttr = isolated
	if output, err := probe.CombinedOutput(); err != nil {
		t.Skipf("it needs ip, ss, nft and the privilege to create namespaces: %v %s", err, output)
	}

	process := rerun(t, outerNamespacesVar+"="+strings.Join(namespaces(t), " "))
	process.SysProcAttr = isolated
	output, err := process.CombinedOutput()
	t.Logf("%s", output)
	require.NoError(t, err)
}

// rerun returns a process that runs TestPacketLoss with further environment variables. It has its own mounts.
func rerun(t *testing.T, variables ...string) *exec.Cmd {
	self, err := os.Executable()
	require.NoError(t, err)
	process := exec.CommandContext(t.Context(), self, "-test.run=^TestPacketLoss$", "-test.v", "-test.parallel=100", "-test.timeout=5m")
	process.Env = append(os.Environ(), variables...)
	process.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	return process
}

func runProgram(t *testing.T, program string, args ...string) {
	output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// route is the way from the process of one row to its server. Each route has its own loopback addresses, so its faults do
// not affect other rows.
type route struct {
	t      *testing.T
	number int
}

const serverName = "database"

// name identifies the route in nftables, and its sessions in pg_stat_activity.
func (r route) name() string { return fmt.Sprint("route", r.number) }

// address returns the server's first address, or with n = 2 its address after a failover.
func (r route) address(n int) string { return fmt.Sprintf("127.1.%d.%d", r.number, n) }

// register gives this process a hosts file of its own, and returns the server's name in it.
func (r route) register() string {
	hosts := filepath.Join(r.t.TempDir(), "hosts")
	require.NoError(r.t, os.WriteFile(hosts, []byte(r.address(1)+" "+serverName+"\n"), 0o600))
	require.NoError(r.t, syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, ""))
	return serverName
}

// sockets returns the open connections of the route. The server's ends have its address as "src", and the client's as "dst".
func (r route) sockets(t require.TestingT, end string) (found []string) {
	output, err := exec.CommandContext(r.t.Context(), "ss", "-Htn", "state", "established", end, r.address(0)+"/24").Output()
	require.NoError(t, err)

	for line := range strings.Lines(string(output)) {
		addresses := strings.Fields(line)[2:] // The lengths of the queues come first.
		found = append(found, strings.Join(addresses, " "))
	}
	return found
}

func (r route) table() string { return "table ip " + r.name() }

// dropPackets drops all packets to and from the server's first address until restore is called.
func (r route) dropPackets() (restore func()) {
	rules := fmt.Sprintf("type filter hook input priority 0; ip daddr %[1]s drop; ip saddr %[1]s drop;", r.address(1))
	runProgram(r.t, "nft", r.table()+" { chain input { "+rules+" }; }")
	return func() { runProgram(r.t, "nft", "delete "+r.table()) }
}

// outage lasts longer than the five seconds after which a store gives up a busy connection.
func (r route) outage() {
	restore := r.dropPackets()
	time.Sleep(8 * time.Second)
	restore()
}

// failover silences the server's first address for good, and makes its name lead to the second one.
func (r route) failover() {
	r.dropPackets()
	hosts, err := os.OpenFile("/etc/hosts", os.O_WRONLY, 0) // It is not truncated, because a login may be reading it.
	require.NoError(r.t, err)
	defer hosts.Close()
	_, err = hosts.WriteString(r.address(2))
	require.NoError(r.t, err)
	time.Sleep(5 * time.Second) // Package net caches the file for this long.
}

// pause stops this process for longer than the servers' keepalives allow. The kernel of a paused machine neither
// acknowledges nor sends keepalives.
func (r route) pause() {
	descriptors, err := os.ReadDir("/proc/self/fd")
	require.NoError(r.t, err)
	for _, descriptor := range descriptors {
		fd, err := strconv.Atoi(descriptor.Name())
		require.NoError(r.t, err)
		_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 0) // Not every descriptor is a socket.
	}

	r.dropPackets()
	runProgram(r.t, "sh", "-c", "kill -STOP $PPID; sleep 30; nft delete "+r.table()+"; kill -CONT $PPID")
}
