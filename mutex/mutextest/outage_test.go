package mutextest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// kinds has the options for each kind of lock.
var kinds = map[string][]mutex.Option{
	"plain":         nil,
	"minimum hold":  {mutex.WithMinHold(time.Hour)},
	"history":       {mutex.WithHistory(time.Hour)},
	"tick":          {mutex.WithSchedule(hourly{})},
	"reopened tick": {mutex.WithSchedule(hourly{}), mutex.WithReopenOnFailure()},
	"retried tick":  {mutex.WithSchedule(hourly{}), mutex.WithReopenOnCrash()},
}

// failuresOf runs a test in fake time, and returns the reasons for which its kit would fail it.
func failuresOf(t *testing.T, cfg mutex.Config, test func(*testing.T, *mutextest.Kit)) []string {
	s := &spy{}
	synctest.Test(t, func(t *testing.T) {
		s.TB = t
		test(t, mutextest.New(s, cfg))
	})
	return s.failures
}

// forEachOutage runs a subtest for each kind of lock and each outage. Its function outage begins the outage, calls
// meanwhile, and returns when the outage has lasted long enough. Half of the outages continue until the test ends.
func forEachOutage(t *testing.T, test func(t *testing.T, opts []mutex.Option, outage func(kit *mutextest.Kit, meanwhile func()))) {
	for kind, opts := range kinds {
		for _, length := range []time.Duration{3 * time.Second, 40 * time.Second, 15 * time.Minute, 72 * time.Hour} {
			for _, ends := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s, %v, ends=%t", kind, length, ends), func(t *testing.T) {
					test(t, opts, func(kit *mutextest.Kit, meanwhile func()) {
						end := kit.Outage()
						meanwhile()
						time.Sleep(length)
						if ends {
							end()
						}
					})
				})
			}
		}
	}
}

func TestOutageFailsNoCorrectTest(t *testing.T) {
	forEachOutage(t, func(t *testing.T, opts []mutex.Option, outage func(*mutextest.Kit, func())) {
		require.Empty(t, failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
			early, err := kit.Client.Lock(t.Context(), "early", opts...)
			require.NoError(t, err)
			late, err := kit.Client.Lock(t.Context(), "late", opts...)
			require.NoError(t, err)
			defer late.Unlock()

			outage(kit, func() {
				require.ErrorIs(t, early.Unlock(), mutex.ErrUnavailable)
				_, err := kit.Client.TryLock(t.Context(), "refused")
				require.ErrorIs(t, err, mutex.ErrUnavailable)
			})
		}))
	})
}

func TestOutageHidesNoMissingUnlock(t *testing.T) {
	forEachOutage(t, func(t *testing.T, opts []mutex.Option, outage func(*mutextest.Kit, func())) {
		failures := failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
			_, err := kit.Client.Lock(t.Context(), "forgotten", opts...)
			require.NoError(t, err)
			outage(kit, func() {})
		})
		require.Len(t, failures, 1)
		require.Contains(t, failures[0], `"forgotten"`)
	})
}

// loseAnOutcome runs a job whose outcome the client gives up, because the outage lasts too long.
func loseAnOutcome(t *testing.T, kit *mutextest.Kit) {
	job, err := kit.Client.Lock(t.Context(), "job", mutex.WithMinHold(time.Hour))
	require.NoError(t, err)
	end := kit.Outage()
	require.ErrorIs(t, job.Unlock(), mutex.ErrUnavailable)
	time.Sleep(time.Hour)
	end()
}

func TestLostOutcomeHidesNoMissingUnlock(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, time.Minute} { // the first lock is lost while the kit waits for it
		failures := failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
			loseAnOutcome(t, kit)
			_, err := kit.Client.Lock(t.Context(), "forgotten", mutex.WithTTL(ttl))
			require.NoError(t, err)
		})
		require.Len(t, failures, 1)
		require.Contains(t, failures[0], `"forgotten"`)
	}
}

func TestLostLocksMayBeUnlockedAfterTheTest(t *testing.T) {
	require.Empty(t, failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
		work := func(context.Context) error {
			<-t.Context().Done()
			time.Sleep(time.Second)
			return nil
		}
		go kit.Client.Do(t.Context(), "plain", work)
		go kit.Client.Counted("semaphore", 2).Do(t.Context(), work)
		go kit.Client.RWLock("catalog", 2).Write(t.Context(), work)
		go kit.Client.OncePerTick(t.Context(), "job", hourly{}, work)
		synctest.Wait()

		kit.Outage()
		time.Sleep(time.Hour)
	}))
}

func TestShutdownDuringAnOutage(t *testing.T) {
	require.Empty(t, failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
		g, err := kit.Client.Lock(t.Context(), "report")
		require.NoError(t, err)
		kit.Outage()
		require.ErrorIs(t, g.Unlock(), mutex.ErrUnavailable)
		require.Error(t, kit.Client.Close(t.Context()))
	}))
}

// The outage ends with the test, and too late for another renewal, so the lock is lost while the kit closes its client.
func TestLockThatIsLostJustAfterAnOutage(t *testing.T) {
	for _, unlocks := range []bool{true, false} {
		failures := failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
			g, err := kit.Client.Lock(t.Context(), "report")
			require.NoError(t, err)
			kit.Outage()
			time.Sleep(g.Remaining() - time.Nanosecond)
			if unlocks {
				time.AfterFunc(time.Second, func() { _ = g.Unlock() })
			}
		})
		require.Equal(t, unlocks, len(failures) == 0, failures)
	}
}

func TestSomeLostLocksNeedNoUnlock(t *testing.T) {
	require.Empty(t, failuresOf(t, mutex.Config{}, func(t *testing.T, kit *mutextest.Kit) {
		_, err := kit.Client.Lock(t.Context(), "taken away")
		require.NoError(t, err)
		kit.Lose("taken away")

		second, err := mutex.New(kit.Client.Store(), mutex.Config{})
		require.NoError(t, err)
		defer second.Close(t.Context())
		_, err = second.Lock(t.Context(), "of another client")
		require.NoError(t, err)
		kit.Outage()
		time.Sleep(time.Minute)
	}))
}
