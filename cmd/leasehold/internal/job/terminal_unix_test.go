//go:build linux || darwin

package job

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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
		assert.True(t, c.forwardedStop())
	})
}
