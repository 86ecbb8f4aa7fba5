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

// Terminal is the controlling terminal of this process. One process group is in its foreground: only that can read from
// it, and it gets the signals of its keys.
type Terminal struct{ tty *os.File }

// OpenTerminal opens the controlling terminal. It returns an error if there is none.
func OpenTerminal() (*Terminal, error) {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	return &Terminal{tty}, nil
}

// Close closes the file. The terminal stays the controlling one.
func (t *Terminal) Close() error { return t.tty.Close() }

// ErrBackground says that another job is in the terminal's foreground.
var ErrBackground = errors.New("the job is in the background")

// Give moves the command's process group to the foreground, or returns [ErrBackground]. The caller sends SIGCONT
// afterwards.
func (t *Terminal) Give(g *Group) error {
	return g.unlessGone(func() error {
		pgid, err := unix.Getpgid(int(g.tree.command.Load()))
		if err != nil {
			return err
		}
		// The command may be there already: the report of its stop can arrive after it was continued.
		if front, err := t.front(); err != nil || front != pgid && front != unix.Getpgrp() {
			return cmp.Or(err, ErrBackground)
		}
		return t.put(pgid)
	})
}

// TakeBack moves this process's group to the foreground if the command's is there, or one that has ended.
func (t *Terminal) TakeBack(g *Group) error {
	front, err := t.front()
	if err != nil {
		return err
	}
	if front == g.tree.supervisor || front == int(g.tree.command.Load()) || unix.Kill(-front, 0) == unix.ESRCH {
		return t.put(unix.Getpgrp())
	}
	return nil
}

func (t *Terminal) front() (pgid int, err error) {
	return t.control(func(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.TIOCGPGRP) })
}

func (t *Terminal) put(pgid int) error {
	// In the background, this call would stop the process with SIGTTOU.
	return withoutTTOU(func() error {
		_, err := t.control(func(fd int) (int, error) {
			return 0, unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, pgid)
		})
		return err
	})
}

func (t *Terminal) control(f func(fd int) (int, error)) (n int, err error) {
	raw, err := t.tty.SyscallConn()
	if err != nil {
		return 0, err
	}
	if controlErr := raw.Control(func(fd uintptr) { n, err = f(int(fd)) }); controlErr != nil {
		return 0, controlErr
	}
	return n, err
}

// stopLimit is the longest time from sending a stop signal to its effect.
const stopLimit = 50 * time.Millisecond

// NotifyStop sends ^Z to the channel, unless it is ignored. Call it again after each stop.
func NotifyStop(stops chan<- os.Signal) {
	if !signal.Ignored(unix.SIGTSTP) {
		signal.Notify(stops, unix.SIGTSTP)
	}
}

// Suspend stops this process as ^Z does, and returns when it is continued. In an orphaned process group, which no shell
// could continue, the process is not stopped and Suspend returns soon.
//
// [signal.Reset] and kill are not enough: once a Go program has received a signal, the default action never comes back.
func Suspend() { _ = stop(unix.Getpid(), unix.SIGTSTP) }

// StopJob is [Suspend] for the whole process group of this process, with SIGTSTP, SIGTTIN or SIGTTOU.
func StopJob(sig syscall.Signal) error { return stop(0, sig) }

// untilContinued calls f, which stops this process, and returns when the process was continued.
func untilContinued(f func() error) error {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, unix.SIGCONT)
	defer signal.Stop(continued)
	if err := f(); err != nil {
		return err
	}
	// Another thread may get the signal, and this one may run for a moment longer. It must not return before the stop.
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
