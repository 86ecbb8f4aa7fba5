package procgroup

import (
	"bytes"
	"cmp"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const bootClockID = unix.CLOCK_MONOTONIC // on darwin it also counts the time for which the machine is suspended

const (
	stateZombie  = 5  // from sys/proc.h
	signals      = 31 // the number of the last signal
	hasSubreaper = false
)

func executable() (string, error) { return os.Executable() }

func supervisorAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// killAtExit does nothing: darwin has no F_SETSIG.
func killAtExit(int) {}

// adoptOrphans does nothing: on darwin orphans become children of launchd.
func adoptOrphans() error { return nil }

func reapOrphans(int) {}

// listsChildren returns false: on darwin only the process table shows the children of a process.
func listsChildren(int) bool { return false }

func readChildren(int) []int { return nil }

// readProcesses returns the whole process table.
func readProcesses(int) ([]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	table := make([]process, len(all))
	for i := range all {
		table[i] = asProcess(&all[i])
	}
	return table, err
}

// readProcess returns false if there is no such process.
func readProcess(pid int) (process, bool) {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return process{}, false
	}
	return asProcess(info), true
}

func asProcess(info *unix.KinfoProc) process {
	pid := int(info.Proc.P_pid)
	session, err := unix.Getsid(pid)
	return process{
		pid:     pid,
		parent:  int(info.Eproc.Ppid),
		group:   int(info.Eproc.Pgid),
		session: session,
		name:    unix.ByteSliceToString(info.Proc.P_comm[:]),
		started: info.Proc.P_starttime.Nano(),
		dead:    info.Proc.P_stat == stateZombie || err == unix.ESRCH,
	}
}

// firstArgument returns the argv[0] of a process, or "" if it cannot be read.
//
// The kernel returns argc, the path of the executable, one or more NUL bytes, and then the arguments. See
// sysctl_procargsx in xnu's bsd/kern/kern_sysctl.c.
func firstArgument(pid int) string {
	const argcSize = 4
	raw, err := unix.SysctlRaw("kern.procargs2", pid)
	if err != nil || len(raw) < argcSize {
		return ""
	}

	_, afterPath, _ := bytes.Cut(raw[argcSize:], []byte{0})
	args := bytes.TrimLeft(afterPath, "\x00")
	return unix.ByteSliceToString(args)
}

// raisePriority does nothing: on darwin the command would inherit the priority.
func raisePriority() {}

// ignoreReservedSignals does nothing: darwin has none.
func ignoreReservedSignals() {}

// stop sends the signal to the rest of the process group, and SIGSTOP to this process, because Go cannot restore a
// signal's default action here. Unlike the other stop signals, SIGSTOP also takes effect in an orphaned process group,
// which no shell would continue. So stop first checks that this process has a parent in the same session.
func stop(target int, sig syscall.Signal) error {
	if target == 0 {
		signal.Ignore(sig)
		defer signal.Reset(sig)
		if err := unix.Kill(0, sig); err != nil {
			return err
		}
	}
	group, err := unix.Getpgid(unix.Getppid())
	if err != nil || group == unix.Getpgrp() {
		return err
	}
	session, err := unix.Getsid(unix.Getppid())
	if own, ownErr := unix.Getsid(0); err != nil || ownErr != nil || session != own {
		return cmp.Or(err, ownErr)
	}
	return untilContinued(func() error { return unix.Kill(unix.Getpid(), unix.SIGSTOP) })
}

// bootTimer cannot be set: darwin has no such timer for poll, and the supervisor reads the clock in short steps.
type bootTimer struct{ fd int32 }

func newBootTimer() bootTimer { return bootTimer{-1} }

func (bootTimer) set(time.Duration) bool { return false }

// withoutTTOU calls f while SIGTTOU is ignored.
func withoutTTOU(f func() error) error {
	signal.Ignore(unix.SIGTTOU)
	defer signal.Reset(unix.SIGTTOU)
	return f()
}
