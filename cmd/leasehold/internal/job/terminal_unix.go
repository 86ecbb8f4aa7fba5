//go:build linux || darwin

package job

import (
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
	device *procgroup.Terminal // opened when first needed
	given  bool                // the command's group is in the foreground

	stopping      bool // ^Z was forwarded, so the tool stops too when the command has stopped
	stoppingSince time.Time
}

// give moves the command to the foreground if the tool is in the foreground.
func (t *terminal) give() (err error) {
	if t.device == nil {
		if t.device, err = procgroup.OpenTerminal(); err != nil {
			return err
		}
	}
	err = t.device.Give(t.group)
	t.given = err == nil
	return err
}

// takeBack moves the tool to the foreground if the command is in the foreground. Then a script that runs the tool can
// read.
func (t *terminal) takeBack() {
	if t.device != nil {
		_ = t.device.TakeBack(t.group) // without a terminal there is nothing to do
	}
}

func (t *terminal) close() {
	t.takeBack()
	if t.device != nil {
		_ = t.device.Close()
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
		if !c.terminal.stopping {
			c.terminal.stopping, c.terminal.stoppingSince = true, time.Now()
		}
	case unix.SIGCONT:
		c.resume()
	default:
		return false
	}
	return true
}

// checkTerminal stops the tool after a ^Z that has not stopped the command.
func (c *command) checkTerminal() {
	if c.terminal.stopping && c.due(stopAfter-time.Since(c.terminal.stoppingSince)) {
		c.stopSelf()
		c.next = time.Millisecond // much time may have passed
	}
}

// stopped handles a stop of the command.
func (c *command) stopped(sig syscall.Signal) {
	switch {
	case c.terminal.stopping:
		c.stopSelf()
	case sig == unix.SIGTTIN, sig == unix.SIGTTOU:
		// The command needs the terminal, but is in the background.
		switch err := c.terminal.give(); {
		case err == nil:
			_ = c.group.Signal(unix.SIGCONT)
		case errors.Is(err, procgroup.ErrBackground):
			c.stopJob(sig) // so is the whole job: wait for fg
		default: // there is no terminal, or the command has ended since this report: no fg would come
		}
	case sig == unix.SIGTSTP && c.terminal.given:
		c.stopJob(sig) // ^Z has reached only the command
	}
	// After any other stop, the sender of the signal has to continue the command.
}

// stopSelf stops the tool after ^Z until the shell continues it.
func (c *command) stopSelf() {
	c.terminal.stopping = false
	c.terminal.takeBack()
	procgroup.Suspend()
	c.shareTerminal()
	c.resume()
}

// stopJob stops the tool's whole process group, as the terminal does with a job in the foreground.
func (c *command) stopJob(sig syscall.Signal) {
	c.terminal.takeBack()
	_ = procgroup.StopJob(sig)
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
