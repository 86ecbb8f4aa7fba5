//go:build linux || darwin || windows

package job

import (
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/mutex/tune"
	"github.com/aaravsoft/leasehold/store"
)

// losses are the ways in which a running job loses its lock.
var losses = map[string]func(*rig){
	"a break": func(r *rig) { time.AfterFunc(time.Second, r.breakLock) },
	"an expiry": func(r *rig) {
		time.AfterFunc(time.Second, func() { r.rows.Step(time.Hour); r.hold("next/1", time.Hour) })
	},
	"an outage": func(r *rig) {
		r.faults.Add(faultstore.Fault{Ops: faultstore.Renew, Fail: &store.UnavailableError{Op: "renew"}})
	},
}

func newDaemon() *fakeProcess {
	return &fakeProcess{PID: 7, Name: "server", Daemon: true, runs: time.Hour}
}

func TestLeftovers(t *testing.T) {
	for name, test := range map[string]struct {
		leftover fakeProcess
		by       syscall.Signal
		took     time.Duration
	}{
		"one that ends soon is not disturbed": {fakeProcess{runs: 2 * time.Second}, 0, 2 * time.Second},
		"one that stays gets SIGTERM":         {fakeProcess{runs: time.Hour}, syscall.SIGTERM, 3 * time.Second},
		"and SIGKILL after the grace":         {fakeProcess{runs: time.Hour, deaf: true}, syscall.SIGKILL, 13 * time.Second},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			time.AfterFunc(test.took-time.Millisecond, func() { assert.True(t, r.isHeld()) })
			assert.Equal(t, ExitError(3), r.runWith(&fakeProcess{code: 3}, &test.leftover))
			assert.Equal(t, test.by, test.leftover.by)
			assert.Equal(t, test.took, r.took)
			assert.Equal(t, test.by != 0, strings.Contains(r.said.String(), "left running: 1;"))
			assert.False(t, r.isHeld())
		})
	}
}

func TestDaemons(t *testing.T) {
	withRig(t, "stay if the command ends by itself", func(t *testing.T, r *rig) {
		daemon, other := newDaemon(), &fakeProcess{runs: time.Hour, deaf: true}
		require.NoError(t, r.runWith(&fakeProcess{}, daemon, other))
		assert.False(t, daemon.ended)
		assert.True(t, other.ended)
		assert.Contains(t, r.said.String(), "run on without the lock: server (pid 7)")
	})
	withRig(t, "end after ^C", func(t *testing.T, r *rig) {
		daemon := newDaemon()
		r.signalAfter(time.Second, syscall.SIGINT)
		assert.Equal(t, ExitError(130), r.runWith(&fakeProcess{runs: time.Hour}, daemon))
		assert.Equal(t, syscall.SIGTERM, daemon.by)
	})
	for name, lose := range losses {
		withRig(t, "end after "+name, func(t *testing.T, r *rig) {
			daemon := newDaemon()
			daemon.deaf = true
			lose(r)
			require.ErrorIs(t, r.runWith(&fakeProcess{runs: 20 * time.Second, deaf: true}, daemon), ErrLost)
			assert.Equal(t, syscall.SIGKILL, daemon.by)
			assert.Less(t, r.took, r.TTL)
		})
	}
}

func TestOnlyTheDeadAreCalledKilled(t *testing.T) {
	for name, lose := range losses {
		withRig(t, "a command that can be killed, and "+name, func(t *testing.T, r *rig) {
			lose(r)
			require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour, deaf: true}), ErrLost)
			assert.Contains(t, r.said.String(), "the command was killed")
		})
		for who, hidden := range map[string]bool{"another user's": false, "a hidden": true} {
			withRig(t, who+" process, and "+name, func(t *testing.T, r *rig) {
				lose(r)
				root := &fakeProcess{PID: 7, Name: "backup", Foreign: true, runs: time.Minute, hidden: hidden}
				require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour, deaf: true}, root), ErrLost)
				said := r.said.String()
				assert.Equal(t, !hidden, strings.Contains(said, "cannot be stopped if the lock is lost: backup (pid 7)"), said)
				assert.Equal(t, 1, strings.Count(said, "the command cannot be stopped"), said)
				assert.NotContains(t, said, "killed")
			})
		}
	}
}

// slowGroup is a group on a busy machine, where a kill takes five seconds.
type slowGroup struct{ *fakeGroup }

func (g slowGroup) Kill() { time.AfterFunc(5*time.Second, g.fakeGroup.Kill) }

func TestSlowKill(t *testing.T) {
	kill := func(r *rig, p *fakeProcess) (said string) {
		r.startGroup = func() (group, error) { return slowGroup{&r.group}, nil }
		r.signalAfter(time.Second, syscall.SIGTERM)
		assert.Equal(r.t, ExitError(143), r.runWith(p))
		assert.Contains(r.t, r.said.String(), "the command was killed: it did not end within 10s")
		return r.said.String()
	}
	withRig(t, "names a process that is still listed", func(t *testing.T, r *rig) {
		said := kill(r, &fakeProcess{PID: 7, Name: "backup", runs: time.Hour, deaf: true})
		assert.Contains(t, said, "it still runs: backup (pid 7)")
		assert.Contains(t, said, "has ended, 5s late")
	})
	withRig(t, "blames no process if none is listed", func(t *testing.T, r *rig) {
		said := kill(r, &fakeProcess{runs: time.Hour, deaf: true, hidden: true})
		assert.Equal(t, 1, strings.Count(said, "\n"), said)
	})
}

func TestInterrupt(t *testing.T) {
	withRig(t, "a command that ends needs no message", func(t *testing.T, r *rig) {
		r.signalAfter(time.Second, syscall.SIGINT)
		assert.Equal(t, ExitError(130), r.runWith(&fakeProcess{runs: time.Hour}))
		assert.Empty(t, r.said.String())
	})
	withRig(t, "one interrupt that arrives twice does not kill", func(t *testing.T, r *rig) {
		r.signalAfter(time.Second, syscall.SIGINT)
		r.signalAfter(time.Second+time.Millisecond, syscall.SIGINT)
		assert.NoError(t, r.runWith(&fakeProcess{runs: 3 * time.Second, deaf: true}))
	})
	withRig(t, "otherwise the CLI says how long it may run, and how to kill it", func(t *testing.T, r *rig) {
		until := time.Now().Add(time.Second + r.Grace).Format(time.TimeOnly)
		r.signalAfter(time.Second, syscall.SIGINT)
		r.signalAfter(5*time.Second, syscall.SIGINT)
		assert.Equal(t, ExitError(130), r.runWith(&fakeProcess{runs: time.Hour, deaf: true}))
		assert.Equal(t, 5*time.Second, r.took)
		assert.Equal(t, 1, strings.Count(r.said.String(), "may run until "+until+" (9.8s); a second ^C kills it"), r.said.String())
	})
}

// survives checks that a job is not stopped by an outage that begins at the worst moment: with a renewal.
func (r *rig) survives(outage time.Duration, fault faultstore.Fault) {
	fault.Before = sync.OnceFunc(func() { time.AfterFunc(outage, r.faults.Clear) })
	r.faults.Add(fault)
	defer r.faults.Free()
	require.NoError(r.t, r.runWith(&fakeProcess{runs: 2 * r.TTL}))
	assert.Contains(r.t, r.said.String(), "could not be renewed")
}

func TestRecommendedTTL(t *testing.T) {
	for name, fault := range map[string]faultstore.Fault{
		"refuses":   {Ops: faultstore.Renew, Fail: &store.UnavailableError{Op: "renew"}},
		"is silent": {Ops: faultstore.Renew, HangBefore: true},
	} {
		for _, outage := range []time.Duration{300 * time.Millisecond, time.Second, 3 * time.Second, 10 * time.Second, 11 * time.Second, time.Minute} {
			withRig(t, "a job survives a store that "+name+" for "+outage.String(), func(t *testing.T, r *rig) {
				advice, err := tune.Recommend(tune.Measured{}, tune.Goals{Outage: outage})
				require.NoError(t, err)
				r.TTL = TTLLike(advice.Config.TTL)
				r.survives(outage, fault)
			})
		}
	}
}

// TestOutagesThatAJobSurvives checks the times for the default TTL in docs/settings.md.
func TestOutagesThatAJobSurvives(t *testing.T) {
	for outage, fault := range map[time.Duration]faultstore.Fault{
		6500 * time.Millisecond: {Ops: faultstore.Renew, Fail: &store.UnavailableError{Op: "renew"}},
		5 * time.Second:         {Ops: faultstore.Renew, HangBefore: true},
	} {
		withRig(t, outage.String(), func(t *testing.T, r *rig) { r.survives(outage, fault) })
	}
}

func TestWarning(t *testing.T) {
	withRig(t, "a failed renewal says when TERM will come", func(t *testing.T, r *rig) {
		losses["an outage"](r)
		require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour}), ErrLost)
		assert.Equal(t, 18500*time.Millisecond, r.took)
		assert.Regexp(t, `trying again for [789](\.\d)?s`, r.said.String(), "the renewal comes after 9 to 11 s")
	})
	t.Run("TERM comes after a failed renewal, not after a late one", func(t *testing.T) {
		for _, ttl := range []time.Duration{200 * time.Millisecond, time.Second, 10 * time.Second, 30 * time.Second, 24 * time.Hour} {
			term, _ := (&runner{TTL: ttl, Grace: ttl}).leads()
			assert.Positive(t, term)
			// Renewals come at most 1.1 R apart.
			assert.Less(t, term, ttl-limits.DefaultMargin(ttl)-limits.DefaultRenew(ttl)*11/10, "%v", ttl)
		}
	})
}
