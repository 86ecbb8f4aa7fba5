//go:build linux || darwin || windows

package job

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stops are the requests to stop that lead to SIGTERM. Each takes effect between 9 and 19 s after the start.
var stops = map[string]func(*rig){
	"SIGTERM":    func(r *rig) { r.signalAfter(15*time.Second, syscall.SIGTERM) },
	"--max-hold": func(r *rig) { r.MaxHold = 16 * time.Second },
	"a break":    losses["a break"],
	"an outage":  losses["an outage"],
}

func newStubborn() *fakeProcess { return &fakeProcess{runs: time.Hour, deaf: true} }

func TestOneRequestSendsOneSIGTERM(t *testing.T) {
	for name, stop := range stops {
		withRig(t, name+" ends the shell, but not its child", func(t *testing.T, r *rig) {
			stop(r)
			child := newStubborn()
			require.Error(t, r.runWith(&fakeProcess{runs: time.Hour}, child))
			assert.Equal(t, 1, child.terms)
			assert.Equal(t, syscall.SIGKILL, child.by)
			assert.Contains(t, r.said.String(), "left running: 1; they are killed unless they end in time")
		})
	}
}

func TestCleanupOfATrapGetsTheGracePeriod(t *testing.T) {
	for name, asked := range map[string]time.Duration{"SIGTERM": 15 * time.Second, "--max-hold": 16 * time.Second} {
		withRig(t, "after "+name, func(t *testing.T, r *rig) {
			stops[name](r)
			script := &fakeProcess{runs: asked + time.Second, deaf: true}
			cleanup := &fakeProcess{runs: time.Hour, trap: true}
			_ = r.runWith(script, cleanup)
			assert.Equal(t, syscall.SIGKILL, cleanup.by)
			assert.Equal(t, asked+r.Grace, r.took)
		})
	}
}

func TestServiceThatATrapRestartsOutlivesMaxHold(t *testing.T) {
	withRig(t, "if the script exits by itself", func(t *testing.T, r *rig) {
		stops["--max-hold"](r)
		service := &fakeProcess{Daemon: true, runs: time.Hour, trap: true}
		_ = r.runWith(&fakeProcess{runs: r.MaxHold + time.Second, deaf: true}, service)
		assert.False(t, service.ended)
	})
}

func TestLaterRequestSendsNoSIGTERM(t *testing.T) {
	// Each first request leads to SIGTERM within 5 s, and returns the command.
	firsts := map[string]func(*rig) *fakeProcess{
		"SIGTERM": func(r *rig) *fakeProcess {
			r.signalAfter(time.Second, syscall.SIGTERM)
			return newStubborn()
		},
		"--max-hold": func(r *rig) *fakeProcess {
			r.MaxHold = time.Second
			return newStubborn()
		},
		"SIGINT": func(r *rig) *fakeProcess {
			r.signalAfter(time.Second, syscall.SIGINT)
			return &fakeProcess{runs: time.Hour}
		},
		"the end of the command": func(*rig) *fakeProcess { return &fakeProcess{} },
	}
	for first, begin := range firsts {
		for second, stop := range stops {
			withRig(t, second+" after "+first, func(t *testing.T, r *rig) {
				r.Grace = time.Minute
				stop(r)
				child := newStubborn()
				_ = r.runWith(begin(r), child)

				want := 1
				if second == "SIGTERM" { // A signal from outside is forwarded each time.
					want = 2
				}
				assert.Equal(t, want, child.terms)
				assert.Equal(t, syscall.SIGKILL, child.by)

				asksLeftovers := first == "SIGINT" || first == "the end of the command"
				assert.Equal(t, asksLeftovers, strings.Contains(r.said.String(), " asked to "), r.said.String())
			})
		}
	}

	withRig(t, "SIGINT after SIGTERM", func(t *testing.T, r *rig) {
		r.signalAfter(time.Second, syscall.SIGTERM)
		r.signalAfter(2*time.Second, syscall.SIGINT)
		child := newStubborn()
		_ = r.runWith(&fakeProcess{runs: 3 * time.Second, deaf: true}, child)
		assert.Equal(t, 1, child.terms)
	})

	withRig(t, "a break after failed renewals", func(t *testing.T, r *rig) {
		losses["an outage"](r)
		time.AfterFunc(19*time.Second, func() {
			r.breakLock()
			r.faults.Clear()
		})
		command := newStubborn()
		require.ErrorIs(t, r.runWith(command), ErrLost)
		assert.Contains(t, r.said.String(), "an operator has broken it")
		assert.Equal(t, 1, command.terms)
	})
}

func TestNestedRunLeavesTheFirstSIGTERMToTheEnclosingRun(t *testing.T) {
	withRig(t, "after SIGINT has ended both commands", func(t *testing.T, r *rig) {
		r.nest()
		r.signalAfter(time.Second, syscall.SIGINT)
		r.signalAfter(time.Second+reactionTime+2*lookInterval, syscall.SIGTERM)
		child := newStubborn()
		require.Error(t, r.runWith(&fakeProcess{runs: time.Hour}, child))
		assert.Equal(t, 1, child.terms)
	})
}

func TestOutageSendsOneSIGTERMUnderNestedRuns(t *testing.T) {
	// The run's own SIGTERM comes after 18.5 s.
	const early, late = 18 * time.Second, 19 * time.Second
	for name, test := range map[string]struct {
		nested  bool
		signals []time.Duration
		want    int
	}{
		"the enclosing run is first":                   {true, []time.Duration{early}, 1},
		"the nested run is first":                      {true, []time.Duration{late}, 1},
		"a further request is forwarded":               {true, []time.Duration{late, late + time.Second}, 2},
		"also if the enclosing run was first":          {true, []time.Duration{early, late}, 2},
		"a run that is not nested forwards any signal": {false, []time.Duration{late}, 2},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			if test.nested {
				r.nest()
			}
			losses["an outage"](r)
			for _, at := range test.signals {
				r.signalAfter(at, syscall.SIGTERM)
			}

			command := newStubborn()
			require.ErrorIs(t, r.runWith(command), ErrLost)
			assert.Equal(t, test.want, command.terms)
			assert.Equal(t, syscall.SIGKILL, command.by)
			assert.Less(t, r.took, 27*time.Second)
		})
	}

	withRig(t, "other signals are still forwarded", func(t *testing.T, r *rig) {
		r.nest()
		losses["an outage"](r)
		r.signalAfter(late, syscall.SIGINT)
		cleanup := &fakeProcess{runs: time.Hour, trap: true}
		require.ErrorIs(t, r.runWith(newStubborn(), cleanup), ErrLost)
		assert.Equal(t, syscall.SIGINT, cleanup.by)
	})
}

func TestNestedRunForwardsSIGTERMAfterItsOwnForAnyOtherReason(t *testing.T) {
	withRig(t, "to a daemon that the end of the leftovers has spared", func(t *testing.T, r *rig) {
		r.nest()
		r.signalAfter(finishTime+time.Second, syscall.SIGTERM)
		daemon := newDaemon()
		_ = r.runWith(&fakeProcess{}, newStubborn(), daemon)
		assert.Equal(t, syscall.SIGTERM, daemon.by)
	})

	withRig(t, "to that daemon even in an outage", func(t *testing.T, r *rig) {
		r.nest()
		losses["an outage"](r)
		r.signalAfter(19*time.Second, syscall.SIGTERM)
		daemon := newDaemon()
		_ = r.runWith(&fakeProcess{runs: 12 * time.Second}, newStubborn(), daemon)
		assert.Equal(t, syscall.SIGTERM, daemon.by)
	})

	for _, reason := range []string{"--max-hold", "a break"} {
		withRig(t, "to a step that has started after "+reason, func(t *testing.T, r *rig) {
			r.nest()
			stops[reason](r)
			r.signalAfter(17*time.Second, syscall.SIGTERM)
			step := &fakeProcess{runs: time.Hour, trap: true}
			_ = r.runWith(newStubborn(), step)
			assert.Equal(t, syscall.SIGTERM, step.by)
		})
	}
}

func TestFirstRequestToExitStartsTheGracePeriod(t *testing.T) {
	for _, first := range []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM} {
		withRig(t, signalName(first), func(t *testing.T, r *rig) {
			r.signalAfter(time.Second, first)
			r.signalAfter(5*time.Second, syscall.SIGTERM)
			require.Error(t, r.runWith(newStubborn()))
			assert.Equal(t, time.Second+r.Grace, r.took)
		})
	}
}
