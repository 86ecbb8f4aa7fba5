package jobs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// recorderRig is a recorder on a store in which the test decides what happens to each write. It needs a synctest bubble.
type recorderRig struct {
	*memory.Store
	*Recorder
	before   func(store.Claim) error // an error replaces the write
	warnings atomic.Int32
}

func newRecorderRig(t *testing.T, before func(store.Claim) error) *recorderRig {
	r := &recorderRig{Store: memory.New(), before: before}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	r.Recorder = NewRecorder(NewOperator(r, 10*time.Second), RecorderConfig{
		Open: t.Context(), Start: tasks.Go, Failed: func(string, error) { r.warnings.Add(1) },
	})
	return r
}

func (r *recorderRig) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	if err := r.before(c); err != nil {
		return store.Lease{}, err
	}
	return r.Store.Acquire(ctx, c)
}

// run records a successful run that takes a second, and waits until its record is settled.
func (r *recorderRig) run(name string, keep time.Duration) {
	run := Run{Name: name, Owner: store.NewOwner("web"), Began: time.Now(), Outcome: Running}
	rec := r.Begin(run, keep)
	time.Sleep(time.Second)
	run.Outcome = Succeeded
	r.End(rec, run, nil)
	<-rec.Settled()
}

// outcomes returns the outcome in each row of a job.
func (r *recorderRig) outcomes(t *testing.T, name string) (outcomes []Outcome) {
	t.Helper()
	synctest.Wait()
	runs, err := recordsOf(t.Context(), r.Store, name)
	require.NoError(t, err)
	for _, run := range runs {
		outcomes = append(outcomes, run.Outcome)
	}
	return outcomes
}

const byDefault = -1

var errDown = &store.UnavailableError{Err: errors.New("connection refused")}

func isBeginning(c store.Claim) bool { return strings.Contains(c.Metadata, `"outcome":"running"`) }

func TestRunsThatEndTogetherHaveOneRowEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rows sync.Map
		r := newRecorderRig(t, func(c store.Claim) error {
			if first, _ := rows.LoadOrStore(c.Owner, c.Name); first != c.Name {
				t.Errorf("a run has two rows: %q and %q", first, c.Name)
			}
			time.Sleep(time.Millisecond)
			return nil
		})
		var all sync.WaitGroup
		for i := range 200 {
			all.Go(func() { r.run(fmt.Sprint("tenant/", i), byDefault) })
		}
		all.Wait()
		require.NoError(t, r.Err())
		assert.Equal(t, []Outcome{Succeeded}, r.outcomes(t, "tenant/7"))
	})
}

func TestDelayedBeginningDoesNotReplaceTheEnd(t *testing.T) {
	for _, name := range []string{"job", strings.Repeat("x", 200)} {
		synctest.Test(t, func(t *testing.T) {
			var r *recorderRig
			var delay sync.Once
			r = newRecorderRig(t, func(c store.Claim) (err error) {
				delay.Do(func() {
					time.AfterFunc(3*time.Second, func() { _, _ = r.Store.Acquire(t.Context(), c) })
					err = &store.UnavailableError{Unclear: true}
				})
				return err
			})
			r.run(name, time.Hour)
			require.NoError(t, r.Err())
			assert.Equal(t, []Outcome{Succeeded}, r.outcomes(t, name), "the row of the beginning is pruned")
			time.Sleep(time.Minute)
			history, err := Read(t.Context(), r.Store, name)
			require.NoError(t, err)
			require.Len(t, history, 1)
			assert.Equal(t, Succeeded, history[0].Outcome)
		})
	}
}

func TestErrReportsEachMissingOutcome(t *testing.T) {
	always := func(err error) func(store.Claim) error { return func(store.Claim) error { return err } }
	onlyTheEnd := func(err error) func(store.Claim) error {
		return func(c store.Claim) error {
			if c.Metadata == "" || isBeginning(c) {
				return nil
			}
			return err
		}
	}
	for name, c := range map[string]struct {
		fail    func(store.Claim) error
		keep    time.Duration
		missing bool
	}{
		"a store may reject the default history":     {always(store.ErrInvalid), byDefault, false},
		"also with an error of its own":              {always(assert.AnError), byDefault, false},
		"but not one that the program has asked for": {always(store.ErrInvalid), time.Hour, true},
		"and not the end after the beginning":        {onlyTheEnd(store.ErrInvalid), byDefault, true},
		"an error without a class after a write":     {onlyTheEnd(assert.AnError), byDefault, true},
		"an outage":                                  {always(errDown), byDefault, true},
		"a missing permission":                       {always(&store.MisconfiguredError{}), byDefault, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRecorderRig(t, c.fail)
				r.run("job", c.keep)
				r.run("job", c.keep)
				if c.missing {
					require.ErrorContains(t, r.Err(), "lacks the outcome of 2 run(s)")
				} else {
					require.NoError(t, r.Err())
					assert.EqualValues(t, 1, r.warnings.Load())
				}
			})
		})
	}
}

func TestHungWriteDelaysNoOtherJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorderRig(t, func(c store.Claim) error {
			if strings.Contains(c.Name, "blocked") {
				time.Sleep(5 * time.Second)
			}
			return nil
		})
		var blocked sync.WaitGroup
		defer blocked.Wait()
		blocked.Go(func() { r.run("blocked", byDefault) })
		start := time.Now()
		r.run("job", byDefault)
		assert.Equal(t, time.Second, time.Since(start))
	})
}

func TestAllRecordsAreWrittenSoonAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		end := time.Now().Add(time.Minute)
		r := newRecorderRig(t, func(store.Claim) error {
			if time.Now().Before(end) {
				attempts.Add(1)
				return errDown
			}
			return nil
		})
		var all sync.WaitGroup
		for i := range 500 {
			all.Go(func() { r.run(fmt.Sprint("job ", i), time.Hour) })
			time.Sleep(time.Millisecond)
		}
		all.Wait()
		require.NoError(t, r.Err())
		assert.LessOrEqual(t, time.Since(end), 2*time.Second)
		assert.Less(t, attempts.Load(), int32(150))
	})
}
