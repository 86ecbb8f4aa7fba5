package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestOpenPageTakesATenthOfTheTime(t *testing.T) {
	for _, latency := range []time.Duration{40 * time.Millisecond, 400 * time.Millisecond, 2 * time.Second} {
		withDistant(t, 1, latency, func(t *testing.T, st *distant, h http.Handler) {
			began := time.Now()
			assert.Contains(t, words(poll(h, "/", 10*time.Minute)), "1 held")
			assert.InDelta(t, 0.07, st.share(began), 0.03, latency)
		})
	}
}

func TestTypingTakesATenthOfTheTime(t *testing.T) {
	withDistant(t, 1, 250*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
		began := time.Now()
		for i := range 200 {
			abandon(h, fmt.Sprint("/?prefix=", 1000+i), 300*time.Millisecond)
		}
		assert.LessOrEqual(t, st.share(began), 0.1)
		assert.Less(t, timeUntil(t, h, "/?prefix=i", "1 held"), 6*time.Second, "abandoned prefixes get no turn")
	})
}

func TestViewersOfDifferentPrefixesTakeTurns(t *testing.T) {
	withDistant(t, 1, 250*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
		began := time.Now()
		var viewers sync.WaitGroup
		for _, prefix := range []string{"a", "b", "c"} {
			viewers.Go(func() {
				assert.Regexp(t, `No name starts with .* Read 1?\ds ago`, words(poll(h, "/?prefix="+prefix, 2*time.Minute)))
			})
		}
		viewers.Wait()
		assert.LessOrEqual(t, st.share(began), 0.1)
	})
}

func TestManyViewersOfAFastStoreAllGetANewReading(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, _ *distant, h http.Handler) {
		var viewers sync.WaitGroup
		for i := range 40 {
			viewers.Go(func() {
				assert.Regexp(t, `No name starts with .* Show all locks A bar`, words(poll(h, fmt.Sprint("/?prefix=", 100+i), 5*time.Second)))
			})
		}
		viewers.Wait()
	})
}

func TestSearchNeedsNoTurnIfAnEarlierReadingCoversIt(t *testing.T) {
	withDistant(t, 50, time.Second, func(t *testing.T, _ *distant, h http.Handler) {
		get(h, "/?prefix=inv")
		began := time.Now()
		assert.Regexp(t, `Freeze 10 held .* Read 2s ago`, words(get(h, "/?prefix=invoice/0004")))
		assert.Zero(t, time.Since(began))

		waiting := get(h, "/")
		assert.Equal(t, http.StatusServiceUnavailable, waiting.Code)
		assert.Contains(t, words(waiting), "Freeze Waiting to read the store")
		assert.Equal(t, 4*time.Second, time.Since(began))
		assert.Less(t, timeUntil(t, h, "/", "50 held"), 20*time.Second)
	})
}

func TestSlowLinkGivesLowerBounds(t *testing.T) {
	withDistant(t, 1000, 300*time.Millisecond, func(t *testing.T, _ *distant, h http.Handler) {
		assert.Contains(t, words(get(h, "/")), "at least 400 held an unknown number waited for")
		time.Sleep(time.Second)
		assert.Contains(t, words(get(h, "/")), "at least 400 held", "the reading is shared")
		assert.Contains(t, words(get(h, "/?prefix=invoice/009")), "Waiting to read the store", "an incomplete reading covers nothing")
		timeUntil(t, h, "/?prefix=invoice/009", "Freeze 100 held 0 waited for")
	})
	withDistant(t, 200, 700*time.Millisecond, func(t *testing.T, _ *distant, h http.Handler) {
		assert.Contains(t, words(get(h, "/")), "Freeze 200 held", "a page's worth of locks is always read")
	})
	withDistant(t, 201, 700*time.Millisecond, func(t *testing.T, _ *distant, h http.Handler) {
		assert.Regexp(t, `at least 200 held .* Not all locks were read`, words(get(h, "/")))
	})
}

func TestSlowLookupsHideNoFailure(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		for i := range 50 {
			require.NoError(t, locks.Pause(t.Context(), fmt.Sprint("a", i), time.Hour, ""))
		}
		require.Error(t, locks.Do(t.Context(), "z", fail, mutex.WithHistory(time.Hour)))
		h := dashboard.Handler(&distant{Inspector: st, latency: 200 * time.Millisecond}, dashboard.Config{})
		assert.Regexp(t, `at least 1 job needs attention .* at least 15 paused Not all jobs were read.* z failed`, words(get(h, "/")))
		assert.Contains(t, words(get(h, "/?prefix=z")), "Waiting to read the store")
	})
}

func TestSearchInAnEarlierReadingFiltersJobs(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		require.Error(t, locks.Do(t.Context(), "a", fail, mutex.WithHistory(time.Hour)))
		require.Error(t, locks.Do(t.Context(), "b", fail, mutex.WithHistory(time.Hour)))
		h := dashboard.Handler(&distant{Inspector: st, latency: time.Second}, dashboard.Config{})
		assert.Contains(t, words(get(h, "/")), "2 jobs need attention")
		assert.Contains(t, words(get(h, "/?prefix=b")), "1 job needs attention")
	})
}

func TestOldReadingSaysItsAgeAndKeepsItsBars(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		short := lease("short", "web1", "", 60, 2)
		short.Renewed = short.Expires.Add(-3 * time.Second)
		s := scene{leases: []store.Lease{lease("healthy", "web1", "", 60, 20), lease("overdue", "web1", "", 60, 2), short}}
		h := dashboard.Handler(&distant{Inspector: s, latency: 2 * time.Second}, dashboard.Config{})
		get(h, "/")
		time.Sleep(20 * time.Second)

		response := get(h, "/")
		assert.Contains(t, words(response), "3 held 0 waited for 1 expiring Read 24s ago")
		assert.Regexp(t, `(?s)data-age="24000".*"overdue".* value="0" .*"healthy".* value="17000" .*"short".* max="3000" value="1200" `,
			response.Body.String())
	})
}

func TestStoreThatIsDownGetsOneRequestAtATimeWithRests(t *testing.T) {
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			for _, latency := range []time.Duration{time.Millisecond, 400 * time.Millisecond} {
				withDistant(t, 1, latency, func(t *testing.T, st *distant, h http.Handler) {
					st.set(latency, outage)
					began := time.Now()
					var viewers sync.WaitGroup
					for _, target := range []string{"/", "/?prefix=a"} {
						viewers.Go(func() { assert.Contains(t, words(poll(h, target, 10*time.Minute)), "The store cannot be read") })
					}
					viewers.Wait()
					assert.LessOrEqual(t, st.share(began), 0.72, "5 s for each attempt, and 2 s between them")
				})
			}
		})
	}
}

func TestFailuresAfterMuchWorkAreFollowedByRests(t *testing.T) {
	withDistant(t, 1000, 100*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
		st.set(100*time.Millisecond, outages["blocked records"])
		began := time.Now()
		poll(h, "/", 20*time.Minute)
		assert.LessOrEqual(t, st.share(began), 0.72, "5 s for each attempt, and 2 s between them")
	})
}

func TestPageRecoversWithinTenSeconds(t *testing.T) {
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			for length := 2 * time.Second; length < 30*time.Second; length += 1700 * time.Millisecond {
				withDistant(t, 1, 10*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
					poll(h, "/", time.Second)
					st.set(10*time.Millisecond, outage)
					time.AfterFunc(length, func() { st.set(10*time.Millisecond, nil) })
					poll(h, "/", length-time.Second)
					requireLiveBy(t, h, time.Date(2000, 1, 1, 0, 0, 1, 0, time.UTC).Add(length+10*time.Second))
				})
			}
		})
	}
}

// requireLiveBy requires that the page shows a new reading by a deadline, and refreshes every second from then on.
func requireLiveBy(t *testing.T, h http.Handler, deadline time.Time) {
	t.Helper()
	timeUntil(t, h, "/", "1 held 0 waited for 0 expiring Name")
	require.False(t, time.Now().After(deadline), "%v late", time.Since(deadline))
	for range 5 {
		time.Sleep(time.Second)
		require.Contains(t, words(get(h, "/")), "1 held 0 waited for 0 expiring Name")
	}
}

func TestSingleStallsDoNotFreezeThePage(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, st *distant, h http.Handler) {
		for range 3 {
			st.set(4*time.Second, nil)
			time.AfterFunc(time.Second, func() { st.set(0, nil) })
			assert.Contains(t, words(get(h, "/")), "Read 4s ago")
			requireLiveBy(t, h, time.Now().Add(10*time.Second))
			time.Sleep(time.Second)
		}

		st.set(2*time.Second, nil)
		began := time.Now()
		poll(h, "/", 30*time.Minute)
		assert.LessOrEqual(t, st.share(began), 0.1, "further stalls count")
	})
}

func TestPageRecoversIfTheStoreReturnsSlower(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, st *distant, h http.Handler) {
		st.set(0, hang)
		assert.Contains(t, words(poll(h, "/", 20*time.Second)), "no response within 5s")
		st.set(800*time.Millisecond, nil)
		assert.Less(t, timeUntil(t, h, "/", "1 held"), 10*time.Second)
	})
}

func TestPageRecoversIfOnlyTheRecordsReturnSlower(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, st *distant, h http.Handler) {
		st.set(0, hang)
		get(h, "/")
		st.set(100*time.Millisecond, func(ctx context.Context, prefix string) error {
			if strings.HasPrefix(prefix, store.Records) {
				return sleep(ctx, time.Second)
			}
			return nil
		})
		assert.Less(t, timeUntil(t, h, "/", "1 held"), 10*time.Second)
	})
}

func TestSlowStoreIsReadAfterARefusal(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, st *distant, h http.Handler) {
		st.set(0, func(ctx context.Context, _ string) error {
			return errors.Join(sleep(ctx, 400*time.Millisecond), errors.New("refused"))
		})
		get(h, "/")
		st.set(time.Second, nil)
		assert.Less(t, timeUntil(t, h, "/", "1 held"), 10*time.Second)
	})
}

func TestPageWithManyLookupsRecovers(t *testing.T) {
	withJobs(t, func(t *testing.T, inner *memory.Store, locks *mutex.Client) {
		for i := range 5 {
			require.NoError(t, locks.Pause(t.Context(), fmt.Sprint(i), time.Hour, ""))
		}
		st := &distant{Inspector: inner, fault: hang}
		h := dashboard.Handler(st, dashboard.Config{})
		get(h, "/")
		st.set(300*time.Millisecond, nil)
		assert.Less(t, timeUntil(t, h, "/", "5 paused"), 10*time.Second)
	})
}

func TestLargeTableRecoversWithAWholeReading(t *testing.T) {
	withDistant(t, 1000, 100*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
		st.set(100*time.Millisecond, outages["blocked records"])
		assert.Contains(t, words(poll(h, "/", 20*time.Second)), "no response within 5s")
		st.set(100*time.Millisecond, nil)
		assert.Less(t, timeUntil(t, h, "/", "Freeze 1000 held"), 10*time.Second)
	})
}

func TestOldRowsDoNotHideAnOutage(t *testing.T) {
	withDistant(t, 1, 0, func(t *testing.T, st *distant, h http.Handler) {
		get(h, "/")
		st.set(0, hang)
		get(h, "/?prefix=a")
		assert.Contains(t, words(get(h, "/")), "The store cannot be read")

		st.set(200*time.Millisecond, nil)
		timeUntil(t, h, "/", "1 held")
		assert.Contains(t, words(get(h, "/?prefix=a")), "No name starts with", "the old error is not shown again")
	})
}

func TestRequestDuringAReadingGetsItsOwnPrefix(t *testing.T) {
	withDistant(t, 20, 2*time.Second, func(t *testing.T, _ *distant, h http.Handler) {
		const first = "/?prefix=invoice/0001"
		abandon(h, first, time.Millisecond)
		assert.Contains(t, words(get(h, "/")), "Waiting to read the store")

		time.Sleep(time.Minute)
		abandon(h, first, time.Millisecond)
		assert.Contains(t, words(get(h, first)), "10 held 0 waited for 0 expiring Read 4s ago")
	})
}

func TestRequestWaitsBrieflyForANewReading(t *testing.T) {
	withDistant(t, 1, 100*time.Millisecond, func(t *testing.T, st *distant, h http.Handler) {
		get(h, "/")
		time.Sleep(1500 * time.Millisecond)
		abandon(h, "/?prefix=a", 100*time.Millisecond) // it must not keep its place in line
		assert.Contains(t, get(h, "/").Body.String(), `data-age="200"`)

		time.Sleep(time.Minute)
		st.set(2*time.Second, nil)
		abandon(h, "/?prefix=a", time.Millisecond)
		began := time.Now()
		assert.Contains(t, words(get(h, "/")), "Read 1m1s ago")
		assert.Equal(t, time.Second, time.Since(began))
	})
}

func TestManyQuickLookupsAreNoStall(t *testing.T) {
	withJobs(t, func(t *testing.T, inner *memory.Store, locks *mutex.Client) {
		for i := range 5 {
			require.NoError(t, locks.Pause(t.Context(), fmt.Sprint(i), time.Hour, ""))
		}
		st := &distant{Inspector: inner, latency: 300 * time.Millisecond}
		h := dashboard.Handler(st, dashboard.Config{})
		began := time.Now()
		assert.Contains(t, words(poll(h, "/", 22*time.Second)), "5 paused")
		assert.LessOrEqual(t, st.share(began), 0.1)
	})
}
