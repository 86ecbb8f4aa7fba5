//go:build linux || darwin

package job

import (
	"cmp"
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

// stopAfter is how long the tool waits after ^Z for the command to stop, before it stops itself anyway.
const stopAfter = 100 * time.Millisecond

// terminal decides which process group is in the terminal's foreground. First it is the tool's. When the command tries to
// read from the terminal or to change its settings, it is the command's.
type terminal struct {
	group  *procgroup.Group
	wanted bool // the command has asked for the foreground
	given  bool // and has got it

	stopping time.Time // when ^Z was forwarded: the tool stops too when the command has stopped
}

// give moves the command to the foreground if the tool is in the foreground.
func (t *terminal) give() error {
	err := t.group.GiveTerminal()
	t.wanted, t.given = true, err == nil
	return err
}

// takeBack moves the tool to the foreground if the command is in the foreground. Then a script that runs the tool can
// read.
func (t *terminal) takeBack() {
	if t.wanted {
		t.group.TakeTerminal()
	}
}

// shareTerminal starts receiving the signals of job control. It is called again after each stop.
func (c *command) shareTerminal() {
	if processes, ok := c.group.(*procgroup.Group); ok {
		c.terminal.group = processes
		notify(c.signals, unix.SIGTSTP, unix.SIGCONT)
	}
}

// jobControl handles ^Z and fg. It returns false for other signals.
func (c *command) jobControl(sig syscall.Signal) bool {
	switch sig {
	case unix.SIGTSTP:
		_ = c.group.Signal(sig)
		c.terminal.stopping = cmp.Or(c.terminal.stopping, time.Now())
	case unix.SIGCONT:
		c.resume()
	default:
		return false
	}
	return true
}

// checkTerminal stops the tool after a ^Z that has not stopped the command.
func (c *command) checkTerminal() {
	if !c.terminal.stopping.IsZero() && c.due(stopAfter-time.Since(c.terminal.stopping)) {
		c.suspend(procgroup.Suspend)
		c.next = time.Millisecond // much time may have passed
	}
}

func (c *command) stopped(sig syscall.Signal) {
	stopJob := func() { _ = procgroup.StopJob(sig) } // as the terminal does with a job in the foreground
	switch {
	case !c.terminal.stopping.IsZero():
		c.suspend(procgroup.Suspend)
	case sig == unix.SIGTTIN, sig == unix.SIGTTOU:
		// The command needs the terminal, but is in the background.
		switch err := c.terminal.give(); {
		case err == nil:
			_ = c.group.Signal(unix.SIGCONT)
		case errors.Is(err, procgroup.ErrBackground):
			c.suspend(stopJob) // so is the whole job: wait for fg
		default: // there is no terminal, or the command has ended since this report: no fg would come
		}
	case sig == unix.SIGTSTP && c.terminal.given:
		c.suspend(stopJob) // ^Z has reached only the command
	}
	// After any other stop, the sender of the signal has to continue the command.
}

// suspend stops the tool until the shell continues it.
func (c *command) suspend(stop func()) {
	c.terminal.stopping = time.Time{}
	c.terminal.takeBack()
	stop()
	c.shareTerminal()
	c.resume()
}

// resume continues after a stop. If the lock was lost meanwhile, the supervisor has killed the command at its deadline.
func (c *command) resume() {
	if err := c.guard.Err(); err != nil {
		c.lose(err)
		if !c.broken() {
			return
		}
	}
	_ = c.sendDeadline()
	if c.terminal.given {
		_ = c.terminal.give() // does nothing if the job continues in the background
	}
	_ = c.group.Signal(unix.SIGCONT)
}
