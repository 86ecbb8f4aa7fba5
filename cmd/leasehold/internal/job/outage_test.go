//go:build linux || darwin || windows

package job

import (
	"context"
	"fmt"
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

const waitsForDatabase = "for the database, to store the outcome"

// faultyStore lets the faults reach the records and the minimum holds too, which bypass a [closableStore].
type faultyStore struct {
	closableStore
	store.Inspector
	rows *memory.Store
}

func (s faultyStore) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	if _, err := s.Release(ctx, nil); err != nil {
		return store.Lease{}, err
	}
	return s.rows.Finish(ctx, c, hold)
}

func (r *rig) openFaultyStore(context.Context) (Store, error) {
	return faultyStore{closableStore{r.faults}, r.rows, r.rows}, nil
}

// outage makes the store unavailable from one second after the start, for the given time.
func (r *rig) outage(lasts time.Duration, fault faultstore.Fault) {
	r.Open = r.openFaultyStore
	time.AfterFunc(time.Second, func() { r.faults.Add(fault) })
	end := time.AfterFunc(time.Second+lasts, func() {
		r.faults.Clear()
		r.faults.Free()
	})
	r.t.Cleanup(func() { end.Stop() })
}

var refusesAll = faultstore.Fault{Ops: faultstore.All, Fail: &store.UnavailableError{Op: "test"}}

func TestOutcomeSurvivesAnOutageAtTheEnd(t *testing.T) {
	kinds := map[string]func(*rig){
		"a schedule":     func(r *rig) { r.scheduleAt("@hourly") },
		"a minimum hold": func(r *rig) { r.schedule(); r.MinHold = time.Hour },
		"a history":      func(r *rig) { r.History = time.Hour },
	}
	ends := map[jobs.Outcome]struct {
		command fakeProcess
		err     error
	}{
		jobs.Succeeded: {fakeProcess{runs: 2 * time.Second}, nil},
		jobs.Failed:    {fakeProcess{runs: 2 * time.Second, code: 3}, ExitError(3)},
		jobs.Lost:      {fakeProcess{runs: time.Hour}, ErrLost},
	}
	faults := map[string]faultstore.Fault{
		"refuses":   refusesAll,
		"stalls":    {Ops: faultstore.All, HangBefore: true},
		"times out": {Ops: faultstore.All, Before: func() { time.Sleep(9 * time.Second) }, Fail: refusesAll.Fail},
	}

	for kind, setUp := range kinds {
		for outcome, end := range ends {
			for how, fault := range faults {
				withRig(t, fmt.Sprintf("%s, %s, and the store %s", kind, outcome, how), func(t *testing.T, r *rig) {
					setUp(r)
					r.Reopen = r.Recurs()
					r.outage(4*time.Minute, fault)
					require.Equal(t, end.err, r.runWith(new(end.command)))

					assert.True(t, strings.HasPrefix(r.lastRun(), string(outcome)), r.lastRun())
					assert.Less(t, r.took, 4*time.Minute+15*time.Second)
					assert.Equal(t, 1, strings.Count(r.said.String(), waitsForDatabase))
					assert.NotContains(t, r.said.String(), "may lack this run")

					tick, _ := r.rows.Get(t.Context(), jobs.TickRow(r.Name, time.Now().Truncate(time.Hour)))
					succeeded := outcome == jobs.Succeeded
					assert.Equal(t, succeeded && r.Schedule != nil, store.IsFinished(tick.Owner))
					assert.Equal(t, succeeded && r.Schedule != nil, tick.Left > 0, "a failure gives the tick back")
					assert.Equal(t, succeeded && r.MinHold > 0, r.isHeld())
					time.Sleep(time.Minute) // the last requests return
				})
			}
		}
	}

	withRig(t, "the outage begins between the release and the record", func(t *testing.T, r *rig) {
		r.History = time.Hour
		r.Open = r.openFaultyStore
		r.faults.Add(faultstore.Fault{Ops: faultstore.Release, Name: r.Name, Times: 1, After: func() {
			r.faults.Add(refusesAll)
			time.AfterFunc(time.Minute, r.faults.Clear)
		}})
		require.NoError(t, r.runWith(&fakeProcess{runs: time.Second}))
		assert.Equal(t, "succeeded after 1s", r.lastRun())
	})

	withRig(t, "a tick is given back without a history", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		r.Reopen = true
		r.History = 0
		r.outage(time.Minute, refusesAll)
		require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour}), ErrLost)
		assert.False(t, r.tickIsTaken())
	})

	withRig(t, "the store responds, but cannot write the record", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		r.outage(time.Minute, faultstore.Fault{Ops: faultstore.Acquire, Fail: refusesAll.Fail})
		require.NoError(t, r.runWith(&fakeProcess{runs: 2 * time.Second}))
		assert.Equal(t, "succeeded after 2s", r.lastRun())
		assert.InDelta(t, 62, r.took.Seconds(), 2)
	})

	for how, fault := range map[string]faultstore.Fault{"fails": {Fail: refusesAll.Fail}, "hangs": {HangBefore: true}} {
		withRig(t, "only the release of the tick "+how, func(t *testing.T, r *rig) {
			r.scheduleAt("@hourly")
			r.Reopen = true
			fault.Ops = faultstore.Release
			fault.Name = jobs.TickRow(r.Name, time.Now())
			r.outage(4*time.Minute, fault)
			require.Equal(t, ExitError(3), r.runWith(&fakeProcess{runs: 2 * time.Second, code: 3}))
			_, err := r.rows.Get(t.Context(), fault.Name)
			assert.ErrorIs(t, err, store.ErrNotFound)
			assert.InDelta(t, 245, r.took.Seconds(), 5)
		})
	}

	withRig(t, "a store that rejects the writes is not waited for", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		r.outage(time.Hour, faultstore.Fault{Ops: faultstore.All, Fail: &store.MisconfiguredError{Remedy: "grant DELETE"}})
		require.NoError(t, r.runWith(&fakeProcess{runs: 2 * time.Second}))
		assert.Equal(t, 2*time.Second, r.took)
	})

	withRig(t, "a healthy store causes no wait, and gets no probe", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		require.NoError(t, r.runWith(&fakeProcess{runs: time.Second}))
		assert.Equal(t, time.Second, r.took)
		assert.Empty(t, r.said.String())
		assert.Equal(t, 2, r.faults.Calls(faultstore.Release), "one for the name, and one for the tick")
	})

	withRig(t, "a healthy store causes no notice after a loss", func(t *testing.T, r *rig) {
		r.scheduleAt("@hourly")
		time.AfterFunc(time.Second, r.breakLock)
		require.ErrorIs(t, r.runWith(&fakeProcess{runs: time.Hour}), ErrLost)
		assert.NotContains(t, r.said.String(), waitsForDatabase)
		assert.False(t, r.isHeld())
	})
}

func TestWaitAtTheEndHasLimits(t *testing.T) {
	const noWait = 0
	for name, test := range map[string]struct {
		setUp func(*rig)
		code  int
		ends  time.Duration // when the wait ends, counted from the start
	}{
		"five minutes":         {func(*rig) {}, 3, 5 * time.Minute},
		"half of the interval": {func(r *rig) { r.scheduleAt("*/2 * * * *") }, 3, time.Minute},
		"--wait":               {func(r *rig) { r.SkipsIfHeld, r.Wait = false, 30*time.Second }, 3, 30 * time.Second},
		"--max-hold":           {func(r *rig) { r.MaxHold = 40 * time.Second }, 3, 40 * time.Second},
		"a signal":             {func(r *rig) { r.signalAfter(time.Minute, syscall.SIGINT) }, 3, time.Minute},
		"--try":                {func(r *rig) { r.SkipsIfHeld = false }, 3, noWait},
		"an earlier signal":    {func(r *rig) { r.signalAfter(1500*time.Millisecond, syscall.SIGTERM) }, 3, noWait},
		"^C in a terminal":     {func(*rig) {}, 130, noWait},
		"a plain lock":         {func(r *rig) { r.Schedule, r.SkipsIfHeld, r.Wait = nil, false, -1 }, 3, noWait},
		"an enclosing run":     {(*rig).nest, 3, noWait},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.scheduleAt("@hourly")
			test.setUp(r)
			r.outage(time.Hour, refusesAll)
			command := &fakeProcess{runs: 2 * time.Second, code: test.code, deaf: true}
			require.Equal(t, ExitError(test.code), r.runWith(command))

			assert.GreaterOrEqual(t, r.took, test.ends)
			assert.Less(t, r.took, test.ends+10*time.Second)
			assert.Equal(t, test.ends != noWait, strings.Contains(r.said.String(), waitsForDatabase))
			assert.Equal(t, r.recorded(), strings.Contains(r.said.String(), "may lack this run"))
		})
	}
}

func TestWaitAtTheEndDoesNotRepeatAnEarlierHolder(t *testing.T) {
	withRig(t, "the run has waited for its lock", func(t *testing.T, r *rig) {
		r.History = time.Hour
		r.hold("web1/aaaaaaaaaaaaaaaa", 500*time.Millisecond)
		r.outage(3*time.Minute, refusesAll)
		require.NoError(t, r.runWith(&fakeProcess{runs: 2 * time.Second}))
		assert.Equal(t, 1, strings.Count(r.said.String(), "web1"))
	})
}
