package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func withJobs(t *testing.T, test func(*testing.T, *memory.Store, *mutex.Client)) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		locks, err := mutex.New(st, mutex.Config{Instance: "web1"})
		require.NoError(t, err)
		test(t, st, locks)
		require.NoError(t, locks.Close(t.Context()))
	})
}

func TestPageFollowsTheLifeOfAJob(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		h := dashboard.Handler(st, dashboard.Config{})
		_, _ = locks.Once(t.Context(), "job", time.Minute, func(context.Context) error {
			time.Sleep(3 * time.Second)
			return errors.New("<i>disk</i>\u202efull")
		})
		synctest.Wait()
		page := words(get(h, "/"))
		assert.Contains(t, page, "1 job needs attention")
		assert.Contains(t, page, "job failed web1 3s ago", "the lock")
		assert.Contains(t, page, `job failed &lt;i&gt;disk&lt;/i&gt;\u202efull web1 3s 3s ago Jan 1, 00:00:00 UTC none known`)
		assert.NotContains(t, page, "done")

		time.Sleep(time.Hour)
		_, err := locks.Once(t.Context(), "job", time.Minute, func(context.Context) error { return nil })
		require.NoError(t, err)
		synctest.Wait()
		assert.Regexp(t, `job done .* job succeeded web1 .* UTC 0s ago`, words(get(h, "/")))

		require.NoError(t, locks.Pause(t.Context(), "job", 72*time.Hour, "<b>moving</b>"))
		time.Sleep(2 * time.Second)
		assert.Regexp(t, `job paused &lt;b&gt;moving&lt;/b&gt; web1 .* 1 paused .* web1 until Jan 4, 01:00:03 UTC`, words(get(h, "/")))
		require.NoError(t, locks.Resume(t.Context(), "job"))
		time.Sleep(2 * time.Second)
		assert.Regexp(t, `job done .* 0 paused .* job succeeded`, words(get(h, "/")))
	})
}

type hourly struct{}

func (hourly) Next(t time.Time) time.Time { return t.UTC().Truncate(time.Hour).Add(time.Hour) }

func TestPageShowsAScheduledJobButNotItsTicks(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		page := func() string {
			synctest.Wait()
			return words(get(dashboard.Handler(st, dashboard.Config{}), "/"))
		}
		_, err := locks.OncePerTick(t.Context(), "report", hourly{}, func(context.Context) error {
			assert.Regexp(t, `1 held .* report running`, page())
			assert.NotContains(t, page(), "@")
			return nil
		})
		require.NoError(t, err)
		assert.Equal(t, 1, strings.Count(page(), "report"))
		assert.Contains(t, page(), "report succeeded")
	})
}

func TestNameThatNeverRanIsAJobOnlyWhilePaused(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		h := dashboard.Handler(st, dashboard.Config{})
		require.NoError(t, locks.Pause(t.Context(), "report", time.Hour, ""))
		time.Sleep(2 * time.Second)
		assert.Regexp(t, `1 paused .* report paused`, words(get(h, "/")))
		require.NoError(t, locks.Resume(t.Context(), "report"))
		time.Sleep(2 * time.Second)
		assert.NotContains(t, words(get(h, "/")), "report")
	})
}

func succeed(context.Context) error { return nil }

func fail(context.Context) error { return errors.New("<i>disk</i> full") }

func TestJobsAreCountedUpToTheLimit(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		run := func(name string) {
			require.NoError(t, locks.Do(t.Context(), name, succeed, mutex.WithHistory(time.Hour)))
		}
		page := func() string {
			synctest.Wait()
			return words(get(dashboard.Handler(st, dashboard.Config{}), "/"))
		}
		for i := range 1998 {
			run(fmt.Sprint("a", i))
		}
		require.NoError(t, locks.Pause(t.Context(), "y", time.Hour, ""))
		_, _ = locks.Once(t.Context(), "z", time.Minute, fail)
		assert.Regexp(t, ` 1 job needs attention .* z failed .* y paused .* Jobs 1 did not succeed 1 paused `+
			`These are the 200 most urgent of 2000 jobs.* newest last z failed .* y paused .* a0 succeeded`, page())
		assert.Equal(t, 200, strings.Count(page(), " succeeded web1 ")+2)

		_, err := locks.Once(t.Context(), "b", time.Minute, succeed)
		require.NoError(t, err)
		_, err = st.Acquire(t.Context(), store.Claim{Name: "plain", Owner: store.NewOwner("web1"), TTL: time.Hour})
		require.NoError(t, err)
		assert.Regexp(t, `1 held .* an unknown number of jobs need attention .* plain web1 .* y paused .* b done .* z ended .* `+
			`Jobs an unknown number did not succeed at least 1 paused These are the 200 most urgent of at least 2000 jobs`, page())
	})
}

func TestHeldLockComesBeforeFinishedOnes(t *testing.T) {
	for name, work := range map[string]func(context.Context) error{"succeeded": succeed, "failed": fail} {
		t.Run(name, func(t *testing.T) {
			withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
				for i := range 210 {
					_, _ = locks.Once(t.Context(), fmt.Sprint("job", i), time.Hour, work)
				}
				require.NoError(t, locks.Pause(t.Context(), "archive", time.Hour, ""))
				require.NoError(t, locks.Do(t.Context(), "working", func(context.Context) error {
					assert.Equal(t, "working", rowNames(get(dashboard.Handler(st, dashboard.Config{}), "/").Body.String())[0])
					return nil
				}))
			})
		})
	}
}

func TestPauseWithinAMinimumHoldEndsWithTheHold(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		_, err := locks.Once(t.Context(), "job", time.Hour, succeed)
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, locks.Pause(t.Context(), "job", 10*time.Minute, ""))

		h := dashboard.Handler(st, dashboard.Config{})
		for range 2 {
			assert.Regexp(t, `1 job 1 paused .* job paused web1 until Jan 1, 01:00:00 UTC`, words(get(h, "/")))
			time.Sleep(30 * time.Minute)
		}
	})
}

func TestSearchIgnoresSpacesAroundAName(t *testing.T) {
	h := dashboard.Handler(scene{leases: []store.Lease{lease("daily report", "web1", "", 60, 20)}}, dashboard.Config{})
	assert.Equal(t, []string{"daily report"}, rowNames(get(h, "/?prefix=+daily+report+%09%C2%A0").Body.String()))
}

func TestJobNeedsAttentionUntilARunHasSucceeded(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		h := dashboard.Handler(st, dashboard.Config{})
		page := func() *httptest.ResponseRecorder {
			time.Sleep(2 * time.Second)
			return get(h, "/")
		}
		history := mutex.WithHistory(time.Hour)
		require.Error(t, locks.Do(t.Context(), "job", fail, history))
		assert.Regexp(t, `<a data-key="failing" class="failed" href="#jobs"><b>1</b>\s+job needs attention`, page().Body.String(), "no lock has a row")
		assert.NotContains(t, words(page()), "Last failure")

		require.NoError(t, locks.Pause(t.Context(), "job", time.Hour, ""))
		assert.NotContains(t, words(page()), "attention")
		require.NoError(t, locks.Resume(t.Context(), "job"))

		require.NoError(t, locks.Do(t.Context(), "job", func(context.Context) error {
			assert.Regexp(t, `1 job needs attention .* job running Last failure: failed \(&lt;i&gt;disk&lt;/i&gt; full\) by .* web1 2s so far`, words(page()))
			return nil
		}, history))
		assert.NotRegexp(t, `attention|Last failure`, words(page()))
	})
}

// weekOfJobs returns a store in which nightly jobs have gone through all outcomes.
func weekOfJobs(t *testing.T) (s scene) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		recorder := jobs.NewRecorder(jobs.NewOperator(st, time.Second), jobs.RecorderConfig{Open: t.Context(), Start: func(f func()) { go f() }})
		outcomes := map[rune]jobs.Run{
			'.': {Outcome: jobs.Succeeded}, 'w': {Outcome: jobs.Succeeded, Late: 2100 * time.Millisecond}, 'x': {Outcome: jobs.Failed, Code: 1},
			's': {Outcome: jobs.Stopped, Took: 2 * time.Hour}, 'l': {Outcome: jobs.Lost}, 'r': {Outcome: jobs.Running, TTL: 30 * time.Second},
		}
		time.Sleep(time.Until(time.Date(2026, 12, 22, 3, 7, 40, 0, time.UTC)))
		for n, job := range []struct {
			name, runs string
			ago        time.Duration
			lock       string // what becomes of the last run's lock; "": it is gone
		}{
			{"archive", ".........", 55 * time.Hour, "paused"},
			{"backup", "...x....xx", 460 * time.Second, "finished"},
			{"invoices", "......l..w", 4060 * time.Second, ""},
			{"reindex", "........ss", 187 * time.Minute, ""},
			{"report", ".....x...r", 160 * time.Second, "held"},
			{"sync-crm", "....r....r", 37 * time.Minute, ""},
		} {
			var run jobs.Run
			for i, sign := range job.runs {
				run = outcomes[sign]
				run.Name, run.Owner = job.name, store.NewOwner(fmt.Sprintf("web%d:%d", 1+(n+i)%3, 812+731*n))
				run.Began = time.Now().Add(-job.ago - time.Duration(len(job.runs)-1-i)*24*time.Hour)
				run.Tick = run.Began.Truncate(time.Minute)
				run.Took = max(run.Took, time.Duration(13+59*n)*time.Second)
				recorder.Begin(run, time.Hour)
			}
			lock := store.Lease{Name: job.name, Owner: run.Owner, Acquired: run.Began, Renewed: time.Now().Add(-4 * time.Second), Left: 26 * time.Second}
			switch job.lock {
			case "paused":
				st.Step(-31 * time.Hour)
				pause := jobs.Pause{Name: job.name, Instance: "ops@web1", Note: "moving to the new storage", For: 72 * time.Hour}
				_, err := jobs.NewOperator(st, time.Second).Pause(t.Context(), pause, nil)
				require.NoError(t, err)
				st.Step(31 * time.Hour)
			case "finished":
				lock.Owner, lock.Renewed, lock.Left = store.FinishedOwner(run.Owner), run.Began.Add(run.Took), 140*time.Second
				fallthrough
			case "held":
				lock.Expires = time.Now().Add(lock.Left)
				s.leases = append(s.leases, lock)
			}
			synctest.Wait()
		}
		for _, prefix := range []string{"", store.Records} {
			for row, err := range st.List(t.Context(), prefix) {
				require.NoError(t, err)
				s.leases = append(s.leases, row)
			}
		}
	})
	slices.SortFunc(s.leases, func(a, b store.Lease) int { return strings.Compare(a.Name, b.Name) })
	return s
}
