package jobs

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/slotname"
	"github.com/aaravsoft/leasehold/store"
)

// inSlot returns a run of the job "sync".
func inSlot(slot, slots int, outcome Outcome, took time.Duration) Run {
	return Run{Name: slotname.Semaphore("sync", slot), Slot: slot, Slots: slots, Outcome: outcome, Took: took, TTL: time.Minute}
}

// describe returns the jobs in an overview with their current outcomes, and marks those that need attention. It requires
// that each has the history that ReadSlots returns.
func describe(t *testing.T, st store.Inspector, prefix string, limit Limit) string {
	t.Helper()
	overview, err := ReadOverview(t.Context(), st, prefix, limit)
	require.NoError(t, err)

	var parts []string
	for _, job := range overview.Jobs {
		history, err := ReadSlots(t.Context(), st, job.Name)
		require.NoError(t, err)
		require.Equal(t, history, job.History)

		part := job.Name + " " + string(job.Current.Outcome)
		if job.NeedsAttention() {
			part += "!"
		}
		parts = append(parts, part)
	}
	if overview.More {
		parts = append(parts, "more")
	}
	return strings.Join(parts, ", ")
}

func TestOverviewJoinsSlots(t *testing.T) {
	for name, c := range map[string]struct {
		runs []Run
		want string
	}{
		"a success in another slot":   {[]Run{inSlot(2, 2, Failed, 0), inSlot(1, 2, Succeeded, 0)}, "sync succeeded"},
		"a failure in another slot":   {[]Run{inSlot(1, 2, Succeeded, 0), inSlot(2, 2, Failed, 0)}, "sync failed!"},
		"no run in the first slot":    {[]Run{inSlot(3, 3, Lost, 0)}, "sync lost!"},
		"a crash":                     {[]Run{inSlot(1, 2, Succeeded, 0), inSlot(2, 2, Running, 0)}, "sync unfinished!"},
		"a failure that ends last":    {[]Run{inSlot(1, 2, Failed, time.Hour), inSlot(2, 2, Succeeded, 0)}, "sync failed!"},
		"a success that ends last":    {[]Run{inSlot(1, 2, Succeeded, time.Hour), inSlot(2, 2, Failed, 0)}, "sync failed!"},
		"a holder that was frozen":    {[]Run{inSlot(1, 2, Lost, time.Hour), inSlot(1, 2, Succeeded, 0)}, "sync succeeded"},
		"a record without its number": {[]Run{{Name: "sync (2)", Slots: 2, Outcome: Failed}}, "sync failed!"},
		"a name that looks like a slot": {
			[]Run{{Name: "sync (2)", Outcome: Failed}, inSlot(1, 2, Succeeded, 0)}, "sync succeeded, sync (2) failed!",
		},
		"a name that was a job and a slot": {
			[]Run{inSlot(2, 2, Failed, 0), {Name: "sync (2)", Outcome: Succeeded}}, "sync failed!, sync (2) succeeded",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { assert.Equal(t, c.want, describe(t, storeWith(t, c.runs...), "", Limit{})) })
		})
	}
}

func TestCrashIsNotHiddenByASuccessThatCameBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashed := inSlot(1, 2, Running, 0)
		st := storeWith(t, crashed, inSlot(2, 2, Succeeded, 0))
		history, err := Read(t.Context(), st, crashed.Name)
		require.NoError(t, err)

		time.Sleep(time.Second) // the run's last renewal comes after the success
		_, err = st.Acquire(t.Context(), store.Claim{Name: crashed.Name, Owner: history[0].Owner, TTL: crashed.TTL})
		require.NoError(t, err)
		time.Sleep(crashed.TTL)
		assert.Equal(t, "sync unfinished!", describe(t, st, "", Limit{}))
	})
}

func TestCrashLastsUntilASuccessIsKnownToFollowIt(t *testing.T) {
	crash, beside := inSlot(2, 2, Running, 0), inSlot(1, 2, Succeeded, 0)
	pause := Run{Name: crash.Name, Outcome: Paused}
	for name, c := range map[string]struct {
		runs []Run
		want string
	}{
		"a success that may have come first":    {[]Run{crash, beside}, "sync unfinished!"},
		"more of them than the history keeps":   {append([]Run{crash}, slices.Repeat([]Run{beside}, 2*Kept)...), "sync unfinished!"},
		"a success in its slot":                 {[]Run{crash, beside, inSlot(2, 2, Succeeded, 0)}, "sync succeeded"},
		"a success after its slot was taken":    {[]Run{crash, inSlot(2, 2, Failed, 0), beside}, "sync succeeded"},
		"a success after its slot was paused":   {[]Run{crash, pause, beside}, "sync succeeded"},
		"a success before its slot was paused":  {[]Run{crash, beside, pause}, "sync unfinished!"},
		"a long success that began before that": {[]Run{crash, inSlot(1, 2, Succeeded, time.Hour), inSlot(2, 2, Failed, 0)}, "sync failed!"},
		"a job without slots":                   {[]Run{inSlot(1, 0, Running, 0), inSlot(1, 0, Succeeded, 0)}, "sync succeeded"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { assert.Equal(t, c.want, describe(t, storeWith(t, c.runs...), "", Limit{})) })
		})
	}
}

// takeLock gives the lock of a name to its last run.
func takeLock(t *testing.T, st Store, name string) {
	t.Helper()
	history, err := Read(t.Context(), st, name)
	require.NoError(t, err)
	_, err = st.Acquire(t.Context(), store.Claim{Name: name, Owner: history[0].Owner, TTL: time.Hour})
	require.NoError(t, err)
}

func TestJobIsRunningWhileAnySlotIs(t *testing.T) {
	for _, later := range []int{1, 2 * Kept} {
		synctest.Test(t, func(t *testing.T) {
			successes := slices.Repeat([]Run{inSlot(1, 2, Succeeded, 0)}, later)
			st := storeWith(t, append([]Run{inSlot(2, 2, Running, 0)}, successes...)...)
			takeLock(t, st, "sync (2)")
			assert.Equal(t, "sync running", describe(t, st, "", Limit{}), later)
		})
	}
}

func TestJobIsPausedIfTheSlotsOfItsRunsAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endedPause := Run{Name: "sync (5)", Slot: 5, Outcome: Paused}
		st := storeWith(t, inSlot(1, 2, Succeeded, 0), inSlot(1, 0, Succeeded, 0), endedPause)
		for slot, want := range []string{"sync succeeded", "sync paused"} {
			_, err := NewOperator(st, time.Second).Pause(t.Context(), Pause{Name: "sync", Instance: "ada", For: time.Hour}.OfSlot(slot+1, 2), nil)
			require.NoError(t, err)
			assert.Equal(t, want, describe(t, st, "", Limit{}))
		}
	})
}

func TestFailureOutlastsTheRunsThatBeganAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := []Run{inSlot(1, 3, Failed, 2*time.Hour), inSlot(2, 3, Succeeded, time.Hour)}
		for range Kept {
			runs = append(runs, inSlot(3, 3, Succeeded, 0))
		}
		st := storeWith(t, runs...)
		assert.Equal(t, "sync failed!", describe(t, st, "", Limit{}))

		history, err := ReadSlots(t.Context(), st, "sync")
		require.NoError(t, err)
		success, _ := history.Success()
		assert.Equal(t, "sync (2)", success.Name)
	})
}

func TestSlotHasAHistoryButIsNoJob(t *testing.T) {
	st := storeWith(t, inSlot(1, 2, Succeeded, 0), inSlot(2, 2, Failed, 0))
	overview, err := ReadOverview(t.Context(), st, "sync (", Limit{})
	require.NoError(t, err)
	assert.Empty(t, overview.Jobs)
	assert.Len(t, overview.ByLock["sync (2)"], 1)

	history, err := ReadSlots(t.Context(), st, "sync (2)")
	require.NoError(t, err)
	assert.Len(t, history, 1)
}

func TestJobIsPausedOnlyIfAllItsSlotsAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = Kept + 2
		st := storeWith(t, inSlot(1, slots, Failed, 0))
		operator := NewOperator(st, time.Second)
		for slot := 1; slot <= slots; slot++ {
			assert.Equal(t, "sync failed!", describe(t, st, "", Limit{}), slot)
			pause := Pause{Name: slotname.Semaphore("sync", slot), Instance: "ada", For: time.Hour - time.Duration(slot)*time.Minute}
			_, err := operator.Pause(t.Context(), pause, nil)
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		assert.Equal(t, "sync paused", describe(t, st, "", Limit{}))
		overview, err := ReadOverview(t.Context(), st, "", Limit{})
		require.NoError(t, err)
		assert.Equal(t, "sync (12)", overview.Jobs[0].Current.Name, "its pause ends first")

		_, err = operator.Resume(t.Context(), "sync")
		require.NoError(t, err)
		assert.Equal(t, "sync failed!", describe(t, st, "", Limit{}))
	})
}

func TestSlotsThatNeverRanAreOneJobWhileAllArePaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storeWith(t)
		operator := NewOperator(st, time.Second)
		for slot := 1; slot <= 3; slot++ {
			_, err := operator.Pause(t.Context(), Pause{Name: slotname.Semaphore("sync", slot), Slot: slot, Instance: "ada", For: time.Hour}, nil)
			require.NoError(t, err)
		}
		assert.Equal(t, "sync paused", describe(t, st, "", Limit{}))

		_, err := operator.Resume(t.Context(), "sync (3)")
		require.NoError(t, err)
		assert.Empty(t, describe(t, st, "", Limit{}))
	})
}

func TestLimitCountsJobsAndCutsNoneInTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storeWith(t, Run{Name: "a", Outcome: Succeeded}, Run{Name: "resumed", Outcome: Paused},
			inSlot(1, 3, Failed, 0), inSlot(2, 3, Failed, 0), Run{Name: "sync (2025)", Outcome: Succeeded}, inSlot(3, 3, Succeeded, 0))
		assert.Equal(t, "a succeeded, sync succeeded, sync (2025) succeeded", describe(t, st, "", Limit{Jobs: 3}))
		assert.Equal(t, "a succeeded, more", describe(t, st, "", Limit{Jobs: 2}), "the third slot follows the third job")
	})
}

func TestListingStopsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs []Run
		for i := range alwaysListed + 1 {
			runs = append(runs, Run{Name: fmt.Sprintf("job%03d", i), Outcome: Succeeded})
		}
		st := storeWith(t, runs...)
		assert.Regexp(t, `job200 succeeded$`, describe(t, st, "", Limit{Listing: time.Now().Add(time.Second)}))
		assert.Regexp(t, `job199 succeeded, more$`, describe(t, st, "", Limit{Listing: time.Now().Add(-time.Second)}))
	})
}

func TestOnlyJobsThatNeedALookupAreLeftOutAfterItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storeWith(t, inSlot(1, 2, Succeeded, 0), inSlot(2, 2, Running, 0), Run{Name: "z", Outcome: Failed})
		assert.Equal(t, "z failed!, more", describe(t, st, "", Limit{Lookups: time.Now().Add(-time.Second)}))
	})
}

func TestOverviewOfALongPrefixHasNoOtherJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long := strings.Repeat("x", nameRoom)
		st := storeWith(t, Run{Name: long + "1", Outcome: Failed}, Run{Name: long + "2", Outcome: Failed})
		assert.Equal(t, long+"2 failed!", describe(t, st, long+"2", Limit{Jobs: 1}))
		assert.Equal(t, "more", describe(t, st, long, Limit{Jobs: 1}), "the rows of such names are mixed")
	})
}

// failingOnce is a store whose nth request fails.
type failingOnce struct {
	store.Inspector
	n int
}

func (s *failingOnce) Get(ctx context.Context, name string) (store.Lease, error) {
	s.n--
	if s.n == 0 {
		return store.Lease{}, errDown
	}
	return s.Inspector.Get(ctx, name)
}

func (s *failingOnce) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	s.n--
	if s.n == 0 {
		return func(yield func(store.Lease, error) bool) { yield(store.Lease{}, errDown) }
	}
	return s.Inspector.List(ctx, prefix)
}

func TestErrorIsNotMistakenForAMissingJob(t *testing.T) {
	st := storeWith(t, inSlot(2, 2, Running, 0))
	for n := 1; n <= 3; n++ {
		_, err := ReadOverview(t.Context(), &failingOnce{st, n}, "", Limit{})
		assert.ErrorIs(t, err, errDown, n)
		_, err = ReadSlots(t.Context(), &failingOnce{st, n}, "sync")
		assert.ErrorIs(t, err, errDown, n)
	}
}

func TestExpiredRecordIsNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storeWith(t, Run{Name: "old", Outcome: Failed})
		_, err := st.Acquire(t.Context(), Run{Name: "new", Owner: store.NewOwner("web"), Outcome: Failed}.claim(3*time.Hour))
		require.NoError(t, err)
		time.Sleep(time.Hour)
		assert.Equal(t, "new failed!", describe(t, st, "", Limit{Jobs: 1}))
	})
}
