//go:build linux || darwin

package job

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
)

func TestCLIDoesNotStopBeforeItHasForwardedTheStop(t *testing.T) {
	withRig(t, "during a slow listing", func(t *testing.T, r *rig) {
		defer r.Notices.Flush()
		c := &command{runner: r.runner, group: r.crowd(), next: checkInterval}
		c.jobControl(syscall.SIGTSTP)
		time.Sleep(listingTime / 2)

		c.stopped(syscall.SIGTSTP)
		c.checkTerminal()
		assert.False(t, c.terminal.stopping.IsZero())
		assert.Equal(t, lookInterval, c.next)

		c.background.calls.Wait()
		assert.True(t, c.mayStop())
	})
}

// after returns a command whose CLI has handled the given signals.
func (r *rig) after(signals ...syscall.Signal) *command {
	r.t.Cleanup(r.Notices.Flush)
	client, err := mutex.New(r.rows, mutex.Config{})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { assert.NoError(r.t, client.Close(context.Background())) })
	guard, err := client.Lock(r.t.Context(), r.Name)
	require.NoError(r.t, err)

	c := &command{runner: r.runner, guard: guard, group: &r.group}
	r.t.Cleanup(func() {
		c.background.calls.Wait()
		assert.NoError(r.t, guard.Unlock())
	})
	for _, sig := range signals {
		c.jobControl(sig)
	}
	c.background.calls.Wait()
	return c
}

func TestSIGCONTRevokesAStop(t *testing.T) {
	withRig(t, "that was forwarded", func(t *testing.T, r *rig) {
		assert.Zero(t, r.after(syscall.SIGTSTP, syscall.SIGCONT).terminal.stopping)
	})
	withRig(t, "that it has overtaken", func(t *testing.T, r *rig) {
		assert.Zero(t, r.after(syscall.SIGCONT, syscall.SIGTSTP).terminal.stopping)
	})
	withRig(t, "even if the command has stopped already", func(t *testing.T, r *rig) {
		c := r.after(syscall.SIGTSTP)
		c.stopped(syscall.SIGTSTP)
		c.checkTerminal()
		assert.False(t, c.terminal.suspended, "the CLI still waits for SIGCONT")
	})
	withRig(t, "while it waits in the queue", func(t *testing.T, r *rig) {
		c := r.after(syscall.SIGTSTP)
		r.signals <- syscall.SIGCONT
		assert.False(t, c.mayStop())
	})
}

// signalLog is a group that records its signals.
type signalLog struct {
	fakeGroup
	sent []syscall.Signal
}

func (g *signalLog) Signal(sig syscall.Signal) error {
	g.sent = append(g.sent, sig)
	return nil
}

func TestCommandDoesNotStayStoppedInTheForeground(t *testing.T) {
	withRig(t, "if its stop is reported just after SIGCONT", func(t *testing.T, r *rig) {
		c := r.after(syscall.SIGCONT)
		group := &signalLog{}
		c.group = group
		c.terminal.given = true

		c.stopped(syscall.SIGTSTP)
		c.background.calls.Wait()
		assert.Equal(t, []syscall.Signal{syscall.SIGCONT}, group.sent)
	})
}

func TestSIGCONTRevokesNoLaterStop(t *testing.T) {
	withRig(t, "after a moment", func(t *testing.T, r *rig) {
		c := r.after(syscall.SIGTSTP, syscall.SIGCONT)
		time.Sleep(2 * reordered)
		c.jobControl(syscall.SIGTSTP)
		assert.NotZero(t, c.terminal.stopping)
	})
	withRig(t, "right after fg", func(t *testing.T, r *rig) {
		c := r.after(syscall.SIGTSTP)
		c.suspend(func() {})
		c.jobControl(syscall.SIGCONT)
		c.jobControl(syscall.SIGTSTP)
		assert.NotZero(t, c.terminal.stopping)
		assert.False(t, c.terminal.suspended)
	})
}
