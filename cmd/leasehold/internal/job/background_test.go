//go:build linux || darwin || windows

package job

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/procgroup"
)

// listingTime is longer than the rig's TTL.
const listingTime = time.Minute

// crowdedGroup is a group on a machine where each listing takes listingTime. Like a real group, it kills before it lists.
type crowdedGroup struct {
	*fakeGroup
	calls    atomic.Int32 // the calls in progress
	killedAt time.Time
	signals  []syscall.Signal

	deadlineAt time.Time
	longestGap time.Duration // between two deadlines
}

func (r *rig) crowd() *crowdedGroup {
	g := &crowdedGroup{fakeGroup: &r.group, deadlineAt: time.Now()}
	r.startGroup = func() (group, error) { return g, nil }
	r.t.Cleanup(func() {
		assert.Less(r.t, g.longestGap, r.TTL/2, "a deadline was delayed")
		assert.Zero(r.t, g.calls.Load(), "a call has outlived the run")
	})
	return g
}

func (g *crowdedGroup) list() {
	g.calls.Add(1)
	defer g.calls.Add(-1)
	time.Sleep(listingTime)
}

func (g *crowdedGroup) Deadline(time.Duration) error {
	g.longestGap = max(g.longestGap, time.Since(g.deadlineAt))
	g.deadlineAt = time.Now()
	return nil
}

func (g *crowdedGroup) Processes() []procgroup.Process {
	g.list()
	return g.fakeGroup.Processes()
}

func (g *crowdedGroup) Signal(sig syscall.Signal) error {
	g.list()
	g.signals = append(g.signals, sig)
	return g.fakeGroup.Signal(sig)
}

func (g *crowdedGroup) EndLeftovers(sig syscall.Signal) {
	g.list()
	g.fakeGroup.EndLeftovers(sig)
}

func (g *crowdedGroup) Kill() {
	g.killedAt = time.Now()
	g.fakeGroup.Kill()
	g.list()
}

func TestSlowListingDelaysNoDeadline(t *testing.T) {
	withRig(t, "of a healthy command", func(t *testing.T, r *rig) {
		r.crowd()
		require.NoError(t, r.runWith(&fakeProcess{runs: 3 * listingTime}))
		assert.Empty(t, r.said.String())
	})
	withRig(t, "of a command that is signaled", func(t *testing.T, r *rig) {
		g := r.crowd()
		r.signalAfter(time.Second, syscall.SIGHUP)
		r.signalAfter(time.Second+time.Millisecond, syscall.SIGALRM)
		time.AfterFunc(listingTime, func() { assert.EqualValues(t, 2, g.calls.Load(), "the search, and only one signal") })
		require.NoError(t, r.runWith(&fakeProcess{runs: 3 * listingTime}))
		assert.Equal(t, []syscall.Signal{syscall.SIGHUP, syscall.SIGALRM}, g.signals)
	})
	withRig(t, "of leftovers", func(t *testing.T, r *rig) {
		r.crowd()
		leftover := &fakeProcess{runs: time.Hour, deaf: true}
		require.NoError(t, r.runWith(&fakeProcess{}, leftover))
		assert.Equal(t, syscall.SIGKILL, leftover.by)
	})
}

func TestSlowListingDelaysNoKill(t *testing.T) {
	for name, lose := range losses {
		withRig(t, "after "+name, func(t *testing.T, r *rig) {
			g := r.crowd()
			lose(r)
			began := time.Now()
			require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour, deaf: true}), ErrLost)
			assert.WithinRange(t, g.killedAt, began, began.Add(r.TTL))
			assert.Contains(t, r.said.String(), "the command was killed")
		})
	}
}
