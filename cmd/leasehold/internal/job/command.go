//go:build linux || darwin || windows

package job

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/mutex"
)

const (
	checkInterval = time.Second            // check at least this often, because timers stop while the machine is suspended
	maxKillLead   = 100 * time.Millisecond // the longest time between SIGKILL and the end of trust
	reactionTime  = 200 * time.Millisecond // a process that obeys a signal has usually ended after this time
)

// group is a [procgroup.Group]. Tests in fake time have their own.
type group interface {
	Deadline(at time.Duration) error
	Exec(argv, env []string) error
	Events() <-chan procgroup.Event
	Processes() []procgroup.Process
	Signal(syscall.Signal) error
	EndLeftovers(syscall.Signal)
	Kill()
	Detach()
	Close()
}

// command is a job that has its lock. One goroutine uses it. A time is zero until the thing has happened.
type command struct {
	*runner
	guard    *mutex.Guard
	group    group
	terminal terminal
	deadline time.Duration // the last one sent to the supervisor
	next     time.Duration // the time until something is due; see check

	startedAt time.Time
	exited    *procgroup.Event
	exitedAt  time.Time

	interrupts int            // the number of SIGINTs received
	asked      syscall.Signal // the first signal that asked the command to end; the grace starts then
	askedAt    time.Time
	toldGrace  bool

	overtime bool // it was asked to stop at the limit of --max-hold

	warnedAt    time.Time // SIGTERM was sent because trust was about to end: the job is lost even if a later renewal succeeds
	lost        bool
	brokenUntil time.Time // an operator has broken the lock, and the command may run until then

	killedAt  time.Time
	killedWhy string
	killedFor syscall.Signal // the signal that led to SIGKILL, if any

	leftovers leftovers
	survivors survivors
}

func (c *command) warned() bool { return !c.warnedAt.IsZero() }
func (c *command) broken() bool { return !c.brokenUntil.IsZero() }
func (c *command) killed() bool { return !c.killedAt.IsZero() }

// attend runs until no process of the group is left.
func (c *command) attend() error {
	ended := c.guard.Context().Done()
	for {
		select {
		case e := <-c.group.Events():
			switch e.Kind {
			case procgroup.Stopped:
				c.stopped(e.Signal)
			case procgroup.Exited:
				c.exited, c.exitedAt = &e, time.Now()
				c.terminal.takeBack()
				c.Notices.Detail("%s has ended with code %d", c.Command[0], e.Code)
			case procgroup.Gone:
				return c.verdict(e.Err)
			}
		case sig := <-c.signals:
			c.signal(sig.(syscall.Signal))
		case <-ended:
			ended = nil
			c.lose(c.guard.Err())
		case <-c.renewed:
			_ = c.sendDeadline() // if it fails, the old deadline stays in force, and an event reports that the supervisor died
		case <-time.After(c.check()):
			_ = c.sendDeadline() // if a clock was set forward, the deadline is earlier
		}
	}
}

// sendDeadline sends the end of trust to the supervisor as its deadline. It reads the boot clock first, so the time
// between the two readings makes the deadline earlier, never later. When the lock is lost, the last deadline stays in
// force.
func (c *command) sendDeadline() error {
	now := procgroup.BootClock()
	deadline := now + c.guard.Remaining()
	if c.deadline != 0 && c.guard.Err() != nil {
		return nil //nolint:nilerr // the loss is reported elsewhere
	}
	err := c.group.Deadline(deadline)
	if err == nil {
		c.deadline = deadline
	}
	return err
}

// check does everything that is due, and returns the time until the next check. It depends on the state only, so it may
// be called at any time.
func (c *command) check() time.Duration {
	c.next = checkInterval
	c.checkTrust()
	c.checkLimit()
	c.checkGrace()
	c.checkLeftovers()
	c.checkSurvivors()
	c.checkTerminal()
	return c.next
}

// due reports whether no time is left. Otherwise it makes sure that the next check comes then.
func (c *command) due(left time.Duration) bool {
	if left > 0 {
		c.next = min(c.next, left)
	}
	return left <= 0
}

// leads returns how long before the end of trust the command gets SIGTERM and SIGKILL. That is at most half of the time in
// which renewals can fail. The first half is for retries.
func (r *runner) leads() (term, kill time.Duration) {
	most := (r.TTL - clock.DefaultMargin(r.TTL) - clock.DefaultRenew(r.TTL)) / 2
	kill = min(most/4, maxKillLead)
	return min(r.Grace+kill, most), kill
}

// checkTrust stops the command while the lock is still trusted.
func (c *command) checkTrust() {
	const late = "it did not stop in time"
	termLead, killLead := c.leads()
	trust := c.guard.Remaining()
	if err := c.guard.Err(); err != nil {
		c.lose(err)
		if c.broken() && c.due(time.Until(c.brokenUntil)-killLead) {
			c.kill(late)
		}
		return
	}
	if !c.warned() && c.due(trust-termLead) {
		c.warnedAt = time.Now()
		why := "the store does not answer"
		if failure := c.failure.Load(); failure != nil {
			why = c.Explain(*failure)
		}
		c.Notices.Fault("the command is asked to stop, before the lock is lost: %s could not be renewed: %s", display.Quote(c.guard.Name()), why)
		c.ask(syscall.SIGTERM)
	}
	// If a late renewal succeeds, trust does not end, but the grace does.
	if c.warned() && (c.due(trust-killLead) || c.due(c.Grace-time.Since(c.warnedAt))) {
		c.kill(late)
	}
}

// checkGrace kills a command that does not obey a signal.
func (c *command) checkGrace() {
	if c.asked == 0 || c.killed() {
		return
	}
	switch end := c.askedAt.Add(c.Grace); {
	case c.due(time.Until(end)):
		c.killedFor = c.asked
		c.kill(fmt.Sprintf("it did not end within %s after %s", display.Span(c.Grace), signalName(c.asked)))
	case c.interrupts > 0 && !c.toldGrace && c.exited == nil && c.due(reactionTime-time.Since(c.askedAt)):
		c.toldGrace = true
		c.Notices.Tell("the command may run until %s (%s); a second ^C kills it", end.Format(time.TimeOnly), display.Span(time.Until(end)))
	}
}

// lose ends the command because the lock is lost. If an operator has broken the lock, the row still excludes other
// holders, so the command has time until the last deadline. After any other loss another holder may have the lock
// already.
func (c *command) lose(err error) {
	if c.lost {
		return
	}
	c.lost = true
	if lost, ok := errors.AsType[*mutex.LostError](err); ok && lost.Reason == mutex.Broken {
		if left := c.deadline - procgroup.BootClock(); left > 0 {
			c.brokenUntil = time.Now().Add(left)
			c.Notices.Fault("%s is lost, an operator has broken it: the command has %s to stop", display.Quote(c.guard.Name()), display.Span(left))
			c.ask(syscall.SIGTERM)
			return
		}
	}
	c.kill("its lock is lost")
	c.Notices.Fault("%v", err)
}

// kill kills the group. It prints nothing: verdict does that, when it knows whether the command has died of it.
func (c *command) kill(why string) {
	if !c.killed() {
		c.killedAt, c.killedWhy = time.Now(), why
		c.group.Kill()
	}
}

func (c *command) signal(sig syscall.Signal) {
	if c.jobControl(sig) {
		return
	}
	if sig == syscall.SIGINT {
		if c.interrupts++; c.interrupts > 1 {
			c.killedFor = sig
			c.kill("it was interrupted twice")
			return
		}
	}
	c.Notices.Detail("forwarding %s", signalName(sig))
	switch sig {
	case syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM:
		if c.asked == 0 {
			c.asked, c.askedAt = sig, time.Now()
		}
		c.ask(sig)
	default:
		_ = c.group.Signal(sig)
	}
}

// verdict returns the outcome when no process of the group is left. gone is not nil if the supervisor has killed the
// group, or died.
func (c *command) verdict(gone error) error {
	lost := c.guard.Err()
	if lost != nil && !c.lost {
		c.Notices.Fault("%v", lost)
	}
	died := c.exited.Signal == syscall.SIGKILL
	switch {
	case c.survivors.reported:
		c.Notices.Fault("the last process of the command has ended, %s late", display.Span(time.Since(c.killedAt)))
	case died && c.killed():
		c.Notices.Fault("the command was killed: %s", c.killedWhy)
	case died && gone != nil:
		c.Notices.Fault("the command was killed: %v", gone)
	case gone != nil && lost == nil:
		c.Notices.Fault("%v", gone)
	}
	switch {
	case lost != nil || gone != nil || c.warned():
		return ErrLost
	case c.overtime:
		return ErrMaxHold
	case died && c.killedFor != 0:
		return interrupted(c.killedFor)
	case c.exited.Code != 0:
		return ExitError(c.exited.Code)
	}
	return nil
}
