//go:build linux || darwin || windows

package job

import (
	"context"
	"iter"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// schedule makes the job one with only --min-hold 30s.
func (r *rig) schedule() { r.MinHold, r.Wait, r.SkipsIfHeld = 30*time.Second, 0, true }

func (r *rig) lastRun() string {
	history, err := jobs.Read(r.t.Context(), r.rows, r.Name)
	require.NoError(r.t, err)
	require.Len(r.t, history, 1)
	return history[0].Summary()
}

func TestMaxHold(t *testing.T) {
	for name, test := range map[string]struct {
		command fakeProcess
		err     error
		by      syscall.Signal
		summary string
	}{
		"a command within its limit":        {fakeProcess{runs: time.Minute}, nil, 0, "succeeded after 1m"},
		"a command that hangs gets SIGTERM": {fakeProcess{runs: time.Hour}, ErrMaxHold, syscall.SIGTERM, "stopped after 2m (at its limit)"},
		"and SIGKILL, under the lock":       {fakeProcess{runs: time.Hour, deaf: true}, ErrMaxHold, syscall.SIGKILL, "stopped after 3m30s (at its limit)"},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.schedule()
			r.MaxHold, r.Grace = 2*time.Minute, 90*time.Second
			assert.Equal(t, test.err, r.runWith(&test.command))
			assert.Equal(t, test.by, test.command.by)
			assert.Equal(t, test.summary, r.lastRun())
			assert.False(t, r.isHeld())
		})
	}
}

func TestLossIsRecorded(t *testing.T) {
	withRig(t, "an operator breaks the lock", func(t *testing.T, r *rig) {
		r.schedule()
		time.AfterFunc(time.Second, r.breakLock)
		require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour}), ErrLost)
		assert.Regexp(t, `^lost after \S+ \(broken\)$`, r.lastRun())
	})
}

func TestCommandThatLeavesAfterASignalHasNotSucceeded(t *testing.T) {
	for sig, want := range map[syscall.Signal]string{syscall.SIGTERM: "stopped after 5s (by SIGTERM)", syscall.SIGHUP: "succeeded after 5s"} {
		withRig(t, want, func(t *testing.T, r *rig) {
			r.schedule()
			r.Reopen = true
			r.signalAfter(time.Second, sig)
			require.NoError(t, r.runWith(&fakeProcess{runs: 5 * time.Second, deaf: true}))
			assert.Equal(t, strings.Replace(want, "SIGTERM", signalName(sig), 1), r.lastRun())
			assert.True(t, r.isHeld(), "the work may have completed")
		})
	}
}

func TestScheduledRunWaitsForTheStore(t *testing.T) {
	down := &store.UnavailableError{Op: "test"}
	withRig(t, "a server wakes 2 s late", func(t *testing.T, r *rig) {
		r.schedule()
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: down})
		time.AfterFunc(2*time.Second, r.faults.Clear)
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Regexp(t, `^succeeded \(waited \S+ for the store\)$`, r.lastRun())
	})

	withRig(t, "--try makes one attempt", func(t *testing.T, r *rig) {
		r.MinHold, r.Wait = 30*time.Second, 0
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: down})
		require.ErrorIs(t, r.runWith(&fakeProcess{}), store.ErrUnavailable)
		assert.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
	})

	withRig(t, "the waits to open it and to ask it do not add up", func(t *testing.T, r *rig) {
		r.schedule()
		began, open := time.Now(), r.Open
		r.Open = func(ctx context.Context) (Store, error) {
			if time.Since(began) < 10*time.Second {
				return nil, down
			}
			return open(ctx)
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Fail: down})
		require.ErrorIs(t, r.runWith(&fakeProcess{}), store.ErrUnavailable)
		assert.Equal(t, 1, r.faults.Calls(faultstore.Acquire))
		assert.Equal(t, 10*time.Second, r.took)
	})

	withRig(t, "a grant after both waits comes too late", func(t *testing.T, r *rig) {
		r.schedule()
		began, open := time.Now(), r.Open
		r.Open = func(ctx context.Context) (Store, error) {
			if time.Since(began) < 10*time.Second {
				return nil, down
			}
			return open(ctx)
		}
		r.faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Before: func() { time.Sleep(6 * time.Second) }})
		require.ErrorIs(t, r.runWith(&fakeProcess{}), store.ErrUnavailable)
		time.Sleep(time.Minute) // the request returns
	})
}

func TestWaitingRunDoesNotCallAFailedJobDone(t *testing.T) {
	withRig(t, "the row does not tell the outcome", func(t *testing.T, r *rig) {
		r.hold(store.FinishedOwner("web1/1"), 10*time.Second)
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Contains(t, r.said.String(), `waiting: "job" stays locked: the run of web1/1 ended at`)
	})
}

// unlistable is a store whose records cannot be read.
type unlistable struct{ *memory.Store }

func (unlistable) Close() error { return nil }

func (unlistable) List(context.Context, string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, &store.UnavailableError{Op: "list"}) }
}

func TestRunByHandSaysThatItIsNotRecorded(t *testing.T) {
	withRig(t, "the history cannot be read", func(t *testing.T, r *rig) {
		r.Open = func(context.Context) (Store, error) { return unlistable{r.rows}, nil }
		require.NoError(t, r.runWith(&fakeProcess{}))
		assert.Contains(t, r.said.String(), `if "job" is a job, its history lacks this run`)
	})
}
