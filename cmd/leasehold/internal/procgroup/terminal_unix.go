//go:build linux || darwin

package procgroup

import (
	"cmp"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrBackground says that another job is in the foreground of the controlling terminal. Only the process group in the
// foreground can read from the terminal, and only that group receives the signals for keys such as ^C.
var ErrBackground = errors.New("the job is in the background")

// GiveTerminal moves the command's process group to the foreground. It fails if there is no terminal, or with
// [ErrBackground]. The caller sends SIGCONT afterwards.
func (g *Group) GiveTerminal() error {
	return g.unlessGone(func() error {
		pgid, err := unix.Getpgid(int(g.tree.command.Load()))
		if err != nil {
			return err
		}
		// The command may already be in the foreground, because the report that it has stopped can arrive after it was
		// continued.
		return toForeground(pgid, func(front int) bool { return front == pgid || front == unix.Getpgrp() })
	})
}

// TakeTerminal moves this process's group to the foreground if the current foreground group belongs to the command, or
// no longer exists.
func (g *Group) TakeTerminal() {
	_ = toForeground(unix.Getpgrp(), func(front int) bool {
		ofCommand := front == g.tree.supervisor || front == int(g.tree.command.Load())
		return ofCommand || unix.Kill(-front, 0) == unix.ESRCH
	})
}

// toForeground moves a process group to the foreground, if it may replace the one that is there.
func toForeground(pgid int, replaces func(front int) bool) error {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}
	defer tty.Close()
	fd := int(tty.Fd())
	if front, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err != nil || !replaces(front) {
		return cmp.Or(err, ErrBackground)
	}
	// In the background, this call would stop the process with SIGTTOU.
	return withoutTTOU(func() error { return unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, pgid) })
}

// stopLimit is the longest time from sending a stop signal to its effect.
const stopLimit = 50 * time.Millisecond

// NotifyStop sends ^Z to the channel, unless it is ignored. Call it again after each stop.
func NotifyStop(stops chan<- os.Signal) {
	if !signal.Ignored(unix.SIGTSTP) {
		signal.Notify(stops, unix.SIGTSTP)
	}
}

// Suspend stops this process as ^Z does, and returns when the process is continued. In an orphaned process group, which
// no shell could continue, the process is not stopped, and Suspend returns shortly.
//
// Calling [signal.Reset] and sending SIGTSTP would not work, because once a Go program has asked for a signal, the
// runtime does not restore its default action.
func Suspend() { _ = stop(unix.Getpid(), unix.SIGTSTP) }

// StopJob is like [Suspend], but stops this process's whole process group, with SIGTSTP, SIGTTIN or SIGTTOU.
func StopJob(sig syscall.Signal) error { return stop(0, sig) }

// untilContinued calls f, which stops this process, and returns when the process was continued.
func untilContinued(f func() error) error {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, unix.SIGCONT)
	defer signal.Stop(continued)
	if err := f(); err != nil {
		return err
	}
	// Another thread may receive the signal, in which case this thread keeps running for a moment. It must not return
	// before the process has stopped.
	select {
	case <-continued:
	case <-time.After(stopLimit):
	}
	return nil
}

// SendStop does what the terminal does with ^Z when it is not in raw mode.
func SendStop() { _ = unix.Kill(0, unix.SIGTSTP) }

// InForeground reports whether this process may read keys from a terminal. In the background it would be stopped for that.
func InForeground(fd int) bool {
	front, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return err == nil && front == unix.Getpgrp()
}
