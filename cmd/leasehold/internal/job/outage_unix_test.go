//go:build linux || darwin

package job

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSignalsOfATerminalDoNotEndTheWaitAtTheEnd(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT} {
		withRig(t, signalName(sig), func(t *testing.T, r *rig) {
			r.scheduleAt("@hourly")
			r.outage(time.Minute, refusesAll)
			r.signalAfter(30*time.Second, sig)
			require.NoError(t, r.runWith(&fakeProcess{runs: 2 * time.Second}))
			assert.Equal(t, "succeeded after 2s", r.lastRun())
		})
	}
}
