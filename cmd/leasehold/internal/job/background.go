//go:build linux || darwin || windows

package job

import (
	"sync"
	"syscall"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

// background is the state of the calls that list processes, which includes those that signal or kill them. A listing
// can take any time, so these calls run outside the event loop. Otherwise a renewal would not reach the supervisor, which
// would kill a healthy command, and a lost lock would go unnoticed.
type background struct {
	calls  sync.WaitGroup // attend waits for them
	listed chan struct{}  // wakes the event loop when a listing is ready
	sent   chan struct{}  // closed when the latest signal has been sent; nil before the first signal
}

// listing receives the result of a listing. It is nil if none is in progress.
type listing chan []procgroup.Process

// list returns the result of l if it is ready. If l is not in progress, list starts it, and the event loop checks
// everything again when it is ready.
func (c *command) list(l *listing) (found []procgroup.Process, ready bool) {
	if *l != nil {
		select {
		case found = <-*l:
			*l = nil
			return found, true
		default:
			return nil, false
		}
	}

	result := make(listing, 1)
	*l = result
	c.background.calls.Go(func() {
		result <- c.group.Processes()
		select {
		case c.background.listed <- struct{}{}:
		default: // A wakeup is already pending.
		}
	})
	return nil, false
}

// send sends a signal to the group. That fails only if no process is left.
func (c *command) send(sig syscall.Signal) {
	c.background.inOrder(func() { _ = c.group.Signal(sig) })
}

// endLeftovers sends a signal to the processes that are not daemons.
func (c *command) endLeftovers(sig syscall.Signal) {
	c.background.inOrder(func() { c.group.EndLeftovers(sig) })
}

// inOrder calls send after all earlier signals have been sent. If SIGCONT overtook SIGTSTP, for example, the command
// would stay stopped.
func (b *background) inOrder(send func()) {
	previous := b.sent
	sent := make(chan struct{})
	b.sent = sent
	b.calls.Go(func() {
		defer close(sent)
		if previous != nil {
			<-previous
		}
		send()
	})
}
