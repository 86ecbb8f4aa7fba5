package jobs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestFailureLastsUntilASuccessHasBegunAfterIt(t *testing.T) {
	at := func(second, slot int, outcome Outcome, took time.Duration) Run {
		r := inSlot(slot, 3, outcome, took)
		r.Began = time.Unix(int64(second), 0)
		return r
	}

	for name, c := range map[string]struct {
		newestFirst History
		failed      bool
	}{
		"a success that began before it":    {History{at(2, 2, Failed, 0), at(1, 1, Succeeded, time.Hour)}, true},
		"a success that began during it":    {History{at(2, 2, Succeeded, time.Hour), at(1, 1, Failed, time.Minute)}, true},
		"a success that began with it":      {History{at(1, 2, Succeeded, time.Hour), at(1, 1, Failed, 0)}, true},
		"a success that began at its end":   {History{at(2, 2, Succeeded, 0), at(1, 1, Failed, time.Second)}, false},
		"a success of the same time, later": {History{at(1, 1, Succeeded, 0), at(1, 1, Failed, 0)}, false},
		"a failure of the same time, later": {History{at(1, 1, Failed, 0), at(1, 1, Succeeded, 0)}, true},
		"one success beside, one after":     {History{at(9, 2, Succeeded, 0), at(2, 3, Succeeded, time.Hour), at(1, 1, Lost, 5*time.Second)}, false},
		"a success after only one of two":   {History{at(9, 2, Succeeded, 0), at(2, 2, Failed, 0), at(1, 1, Stopped, time.Hour)}, true},
	} {
		_, failed := c.newestFirst.Failure()
		assert.Equal(t, c.failed, failed, name)
	}
}

func TestFailureLastsUntilItsOwnTickOrALaterOneHasSucceeded(t *testing.T) {
	today := time.Now().Truncate(time.Hour)
	scheduled := func(day int, outcome Outcome) Run {
		return Run{Name: "sync", Tick: today.AddDate(0, 0, day), Outcome: outcome, TTL: time.Hour}
	}
	repeated := func(day int, outcome Outcome) Run {
		r := scheduled(day, outcome)
		r.Origin = Repeated
		return r
	}
	manual := func(day int, outcome Outcome) Run { // a stored record may lack its origin
		return Run{Name: "sync", Tick: today.AddDate(0, 0, day), Outcome: outcome}
	}
	withoutTick := Run{Name: "sync", Outcome: Succeeded}
	failedByHand := Run{Name: "sync", Outcome: Failed}
	many := func(r Run) []Run { return slices.Repeat([]Run{r}, 3*Kept) }
	one := func(runs ...Run) []Run { return runs }
	oldTicks := many(repeated(-3, Succeeded))

	for name, c := range map[string]struct {
		oldestFirst []Run
		want        Outcome
	}{
		"an earlier tick":              {one(scheduled(0, Failed), repeated(-1, Succeeded)), Failed},
		"an earlier tick by hand":      {one(scheduled(0, Failed), manual(-1, Succeeded)), Failed},
		"its own tick":                 {one(scheduled(0, Failed), repeated(0, Succeeded)), ""},
		"a later tick":                 {one(repeated(-2, Failed), repeated(-1, Succeeded)), ""},
		"a run without a tick":         {one(scheduled(0, Failed), withoutTick), ""},
		"an edited schedule":           {one(scheduled(0, Failed), scheduled(-1, Succeeded)), ""},
		"a clock that was ahead":       {one(scheduled(365, Failed), scheduled(0, Succeeded)), ""},
		"behind another failure":       {one(scheduled(0, Lost), repeated(-2, Failed), repeated(-1, Succeeded)), Lost},
		"many ticks after a failure":   {slices.Concat(one(scheduled(0, Failed)), oldTicks), Failed},
		"many ticks after a crash":     {slices.Concat(one(scheduled(0, Running)), oldTicks), Unfinished},
		"many after a repetition":      {slices.Concat(one(scheduled(-1, Succeeded), repeated(0, Stopped)), oldTicks), Stopped},
		"many after an older failure":  {slices.Concat(one(scheduled(0, Succeeded), repeated(-1, Failed)), oldTicks), Failed},
		"many failures in between":     {slices.Concat(one(scheduled(0, Lost)), many(repeated(-3, Failed)), oldTicks), Lost},
		"while it is being repeated":   {slices.Concat(one(scheduled(0, Failed)), oldTicks, one(repeated(0, Running))), Failed},
		"many ticks after the repair":  {slices.Concat(one(scheduled(0, Failed)), oldTicks, one(repeated(0, Succeeded)), oldTicks), ""},
		"a failed earlier tick":        {one(scheduled(0, Lost), repeated(-2, Failed)), Lost},
		"many failed earlier ticks":    {slices.Concat(one(scheduled(0, Running)), many(repeated(-3, Failed))), Unfinished},
		"a failure of its own tick":    {one(scheduled(0, Lost), repeated(0, Failed)), Failed},
		"a newer failure on schedule":  {one(scheduled(365, Lost), scheduled(0, Failed)), Failed},
		"a newer failure by hand":      {one(scheduled(0, Lost), failedByHand), Failed},
		"no tick, then an earlier one": {one(scheduled(0, Succeeded), failedByHand, repeated(-1, Succeeded)), Failed},
		"no tick, then a failed one":   {one(scheduled(0, Succeeded), failedByHand, repeated(-1, Lost)), Failed},
		"no tick, then the latest one": {one(scheduled(0, Succeeded), withoutTick, failedByHand, repeated(0, Succeeded)), ""},
		"no tick, and none before":     {one(withoutTick, failedByHand, repeated(-1, Succeeded)), ""},
		"no tick, amid a backfill":     {one(scheduled(0, Succeeded), repeated(-2, Succeeded), failedByHand, repeated(-1, Succeeded)), Failed},
		"no tick, after two ticks":     {one(scheduled(-2, Succeeded), scheduled(0, Succeeded), failedByHand, repeated(-1, Succeeded)), Failed},
		"no tick, after a failure":     {one(scheduled(0, Lost), failedByHand, repeated(-1, Succeeded)), Lost},
		"no tick, then many":           {slices.Concat(one(scheduled(0, Succeeded), failedByHand), oldTicks), Failed},
		"no tick, then the repair":     {slices.Concat(one(scheduled(0, Succeeded), failedByHand), oldTicks, one(withoutTick), oldTicks), ""},
		"many crashes":                 {many(scheduled(0, Running)), Unfinished},
	} {
		t.Run(name, func(t *testing.T) {
			st := memory.New()
			for i, r := range c.oldestFirst {
				r.Owner = store.NewOwner("web")
				r.Began = today.Add(time.Duration(i) * time.Millisecond)
				_, err := st.Acquire(t.Context(), r.claim(time.Hour))
				require.NoError(t, err)
				require.NoError(t, prune(t.Context(), st, "sync", time.Hour))

				if r.Origin == Repeated && r.Outcome == Running { // every other run with this outcome has crashed
					_, err = st.Acquire(t.Context(), lockOf(r))
					require.NoError(t, err)
				}
			}

			history, err := ReadSlots(t.Context(), st, "sync")
			require.NoError(t, err)
			failure, _ := history.Failure()
			assert.Equal(t, c.want, failure.Outcome)

			stored, err := recordsOf(t.Context(), st, "sync")
			require.NoError(t, err)
			assert.LessOrEqual(t, len(stored), Kept+2)
		})
	}
}

// A failure without a tick stays open because of an older success, so that success must outlast the pruning of every slot.
func TestPruningDoesNotEndAFailureWithoutATick(t *testing.T) {
	today := time.Now().Truncate(time.Hour)
	st := memory.New()
	began := today
	add := func(slot int, outcome Outcome, origin Origin, tick time.Time) Run {
		began = began.Add(time.Millisecond)
		r := inSlot(slot, 2, outcome, 0)
		r.Owner = store.NewOwner("web")
		r.Began = began
		r.Origin = origin
		r.Tick = tick
		_, err := st.Acquire(t.Context(), r.claim(time.Hour))
		require.NoError(t, err)
		require.NoError(t, prune(t.Context(), st, r.Name, time.Hour))
		return r
	}

	add(1, Succeeded, Regular, today)
	add(1, Succeeded, Manual, time.Time{})
	want := add(1, Failed, Manual, time.Time{})
	for i := range 4 * Kept {
		add(1+i%2, Succeeded, Repeated, today.AddDate(0, 0, -1))

		history, err := ReadSlots(t.Context(), st, "sync")
		require.NoError(t, err)
		failure, _ := history.Failure()
		require.Equal(t, want.Owner, failure.Owner, "after %d repetitions", i+1)
	}

	add(1, Succeeded, Repeated, today)
	history, err := ReadSlots(t.Context(), st, "sync")
	require.NoError(t, err)
	_, failed := history.Failure()
	assert.False(t, failed)

	// Slot 1 would prune its failure without knowing about the later tick in slot 2, so that tick must not keep it open.
	add(2, Succeeded, Regular, today.Add(time.Minute))
	add(1, Failed, Manual, time.Time{})
	add(1, Succeeded, Repeated, today)
	history, err = ReadSlots(t.Context(), st, "sync")
	require.NoError(t, err)
	_, failed = history.Failure()
	assert.False(t, failed)
}

func TestOnlyACrashNamesItsSlot(t *testing.T) {
	withoutNumber := inSlot(2, 3, Unfinished, 0)
	withoutNumber.Slot = 0 // Version 2 of the record does not state it.

	assert.Equal(t, "never ended (in slot 1)", inSlot(1, 2, Unfinished, 0).Summary())
	assert.Equal(t, "never ended (in slot 2)", inSlot(2, 2, Unfinished, 0).Summary())
	assert.Equal(t, "never ended (in slot 2)", withoutNumber.Summary())
	assert.Equal(t, "never ended", inSlot(1, 1, Unfinished, 0).Summary())
	assert.Equal(t, "failed", inSlot(2, 2, Failed, 0).Summary())
}

// slotWorld runs the job "sync" in several slots, and remembers what has really happened.
type slotWorld struct {
	*testing.T
	st      *memory.Store
	working map[int]Run // by slot
	crashed []Run       // the runs whose locks still have their rows

	wentWrong    time.Time // when a run last failed or crashed
	successBegan time.Time // the latest beginning of a run that has succeeded
	steps        []string
}

const worldSlots = 3

func (w *slotWorld) record(r Run) {
	_, err := w.st.Acquire(w.Context(), r.claim(store.MaxHold))
	require.NoError(w, err)
	require.NoError(w, prune(w.Context(), w.st, r.Name, store.MaxHold))
}

// lockOf returns a claim that outlasts a crash, as a lock with a minimum hold does.
func lockOf(r Run) store.Claim { return store.Claim{Name: r.Name, Owner: r.Owner, TTL: 24 * time.Hour} }

func (w *slotWorld) release(r Run) {
	_, err := w.st.Release(w.Context(), []store.Claim{lockOf(r)})
	require.NoError(w, err)
}

// pass lets time go by, while the runs that are working renew their locks.
func (w *slotWorld) pass(d time.Duration) {
	time.Sleep(d)
	for _, r := range w.working {
		_, err := w.st.Renew(w.Context(), []store.Claim{lockOf(r)})
		require.NoError(w, err)
	}
}

func (w *slotWorld) begin(slot int) {
	r := inSlot(slot, worldSlots, Running, 0)
	r.Owner = store.NewOwner("web")
	r.Began = time.Now()
	for _, crashed := range w.crashed {
		if crashed.Name == r.Name {
			w.release(crashed)
		}
	}

	_, err := w.st.Acquire(w.Context(), lockOf(r))
	require.NoError(w, err)
	w.record(r)
	w.working[slot] = r
}

func (w *slotWorld) end(slot int, outcome Outcome) {
	r := w.working[slot]
	delete(w.working, slot)

	switch {
	case outcome != Succeeded:
		w.wentWrong = time.Now()
	case r.Began.After(w.successBegan):
		w.successBegan = r.Began
	}

	if outcome == Unfinished {
		w.crashed = append(w.crashed, r)
		w.pass(r.TTL)
		return
	}
	r.Outcome = outcome
	r.Took = time.Since(r.Began)
	w.release(r)
	w.record(r)
}

func (w *slotWorld) sweep() {
	for _, r := range w.crashed {
		w.release(r)
	}
	w.crashed = nil
}

func (w *slotWorld) job() Job {
	overview, err := ReadOverview(w.Context(), w.st, "", Limit{})
	require.NoError(w, err)
	require.Len(w, overview.Jobs, 1)
	return overview.Jobs[0]
}

// status returns what the dashboard and the CLI show.
func (w *slotWorld) status() string {
	job := w.job()
	failure, _ := job.History.Failure()
	return fmt.Sprint(job.Current.Owner, job.Current.Outcome, job.NeedsAttention(), failure.Owner)
}

func TestStatusChangesOnlyWhenTheJobRuns(t *testing.T) {
	outcomes := append(slices.Repeat([]Outcome{Succeeded}, 6), Failed, Unfinished)
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			w := &slotWorld{T: t, st: memory.New(), working: map[int]Run{}}
			w.begin(1)

			for range 50 {
				w.pass(time.Second)
				slot := 1 + random.IntN(worldSlots)
				if _, working := w.working[slot]; working {
					outcome := outcomes[random.IntN(len(outcomes))]
					w.steps = append(w.steps, fmt.Sprint(slot, " ", outcome))
					w.end(slot, outcome)
				} else {
					w.steps = append(w.steps, fmt.Sprint(slot, " begins"))
					w.begin(slot)
				}

				// The records do not show when a run has crashed, so its job may need attention for longer than this.
				job := w.job()
				if w.wentWrong.After(w.successBegan) {
					require.True(t, job.NeedsAttention(), "seed %d hides a failure: %q", seed, w.steps)
				} else if failure, failed := job.History.Failure(); failed {
					require.Equal(t, Unfinished, failure.Outcome, "seed %d keeps a failure: %q", seed, w.steps)
				}

				if random.IntN(8) == 0 {
					before := w.status()
					w.steps = append(w.steps, "sweep")
					w.pass(10 * time.Minute)
					w.sweep()
					require.Equal(t, before, w.status(), "seed %d: %q", seed, w.steps)
				}
			}

			// The job recovers once each slot has had a success.
			for slot := 1; slot <= worldSlots; slot++ {
				if _, working := w.working[slot]; !working {
					w.begin(slot)
				}
				w.pass(time.Second)
				w.end(slot, Succeeded)
			}
			require.False(t, w.job().NeedsAttention(), "seed %d: %q", seed, w.steps)
		})
	}
}
