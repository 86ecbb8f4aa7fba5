package dashboard_test

import (
	"context"
	"html"
	"regexp"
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
	"github.com/aaravsoft/leasehold/store/memory"
)

// textOf returns the text of the page as a browser shows it, once all records have been written.
func textOf(st *memory.Store) string {
	synctest.Wait()
	return html.UnescapeString(words(get(dashboard.Handler(st, dashboard.Config{}), "/")))
}

var markInHistory = regexp.MustCompile(`class="sign (\w+)" role="img"`)

// marksOf returns the outcomes in the column History, once all records have been written.
func marksOf(st *memory.Store) (outcomes []string) {
	synctest.Wait()
	page := get(dashboard.Handler(st, dashboard.Config{}), "/").Body.String()
	for _, match := range markInHistory.FindAllStringSubmatch(page, -1) {
		outcomes = append(outcomes, match[1])
	}
	return outcomes
}

// monthlyInBerlin has a tick at the beginning of each month, which in UTC still belongs to the month before.
type monthlyInBerlin struct{}

func (monthlyInBerlin) Next(t time.Time) time.Time {
	berlin := time.FixedZone("CET", 3600)
	year, month, _ := t.In(berlin).Date()
	return time.Date(year, month+1, 1, 0, 0, 0, 0, berlin)
}

func TestTickIsShownWithItsYearAndZone(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		require.NoError(t, locks.Do(t.Context(), "report", succeed, mutex.WithHistory(400*24*time.Hour)))
		assert.NotContains(t, textOf(st), "tick", "a run without a schedule has none")

		time.Sleep(time.Until(time.Date(2000, 12, 31, 23, 0, 5, 0, time.UTC)))
		_, err := locks.OncePerTick(t.Context(), "report", monthlyInBerlin{}, succeed)
		require.NoError(t, err)
		assert.Contains(t, textOf(st), "0s ago Dec 31, 23:00:05 UTC tick 2001-01-01T00:00:00+01:00 0s ago "+
			"succeeded by web1 began Jan 1, 2000, 00:00:00 UTC "+
			"succeeded by web1 began Dec 31, 2000, 23:00:05 UTC tick 2001-01-01T00:00:00+01:00 succeeded failed")
	})
}

func TestLastFailureHasItsTickTimeAndHost(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		const line = "Last failure: failed (<i>disk</i> full) by web1 began Jan 1, 2000, 00:20:00 UTC tick 2000-01-01T00:00:00Z"

		time.Sleep(20 * time.Minute)
		_, err := locks.OncePerTick(t.Context(), "report", hourly{}, fail)
		require.Error(t, err)
		assert.NotContains(t, textOf(st), "Last failure", "the row itself shows that run")

		time.Sleep(time.Minute)
		require.NoError(t, locks.Pause(t.Context(), "report", time.Minute, ""))
		assert.Contains(t, textOf(st), "report paused "+line)

		time.Sleep(time.Hour)
		_, err = locks.OncePerTick(t.Context(), "report", hourly{}, func(context.Context) error {
			assert.Contains(t, textOf(st), "report running "+line)
			return nil
		})
		require.NoError(t, err)
		assert.NotContains(t, textOf(st), "Last failure")
	})
}

func TestBackfillDoesNotHideTheFailureOfTheLatestTick(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		const latest = "failed (<i>disk</i> full) by web1 began Jan 2, 2000, 00:00:00 UTC tick 2000-01-02T00:00:00Z"
		first := time.Now()
		time.Sleep(24 * time.Hour)
		_, err := locks.OncePerTick(t.Context(), "report", hourly{}, fail)
		require.Error(t, err)

		repeat := func(tick time.Time, work func(context.Context) error) {
			time.Sleep(time.Second)
			ran, _ := locks.OncePerTick(t.Context(), "report", hourly{}, work, mutex.WithRepeat(tick))
			require.True(t, ran)
		}
		for hour := range jobs.Kept + 1 {
			repeat(first.Add(time.Duration(hour)*time.Hour), succeed)
		}
		repeat(first, fail)

		text := textOf(st)
		assert.Contains(t, text, "report failed <i>disk</i> full web1 0s 12s ago Jan 2, 00:00:00 UTC tick 2000-01-02T00:00:00Z")
		assert.Contains(t, text, "failed (repetition; <i>disk</i> full) by web1")
		assert.Equal(t, jobs.Kept-1, strings.Count(text, "succeeded (repetition) by web1"))
		assert.Contains(t, text, latest)

		for range jobs.Kept {
			repeat(first.Add(24*time.Hour), succeed)
		}
		assert.Equal(t, slices.Repeat([]string{"succeeded"}, jobs.Kept), marksOf(st))
	})
}

func TestPausesDisplaceNoRun(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		for range jobs.Kept + 2 {
			require.NoError(t, locks.Do(t.Context(), "job", succeed, mutex.WithHistory(time.Hour)))
			time.Sleep(time.Second)
			require.NoError(t, locks.Pause(t.Context(), "job", time.Hour, ""))
			time.Sleep(time.Second)
			require.NoError(t, locks.Resume(t.Context(), "job"))
		}
		assert.Equal(t, slices.Repeat([]string{"succeeded", "paused"}, jobs.Kept), marksOf(st))
		assert.Equal(t, jobs.Kept, strings.Count(textOf(st), "succeeded by web1"))
	})
}

func TestPausesOfSlotsAreOneMarkInTheHistory(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		run := func(work func(context.Context) error) {
			_ = locks.Counted("sync", 5).Do(t.Context(), work, mutex.WithHistory(time.Hour))
			time.Sleep(time.Second)
		}
		pause := func() {
			require.NoError(t, locks.Pause(t.Context(), "sync", time.Minute, ""))
			time.Sleep(2 * time.Minute)
		}

		run(succeed)
		run(fail)
		pause()
		assert.Equal(t, []string{"succeeded", "failed", "paused"}, marksOf(st))

		run(succeed)
		pause()
		assert.Equal(t, []string{"succeeded", "failed", "paused", "succeeded", "paused"}, marksOf(st))

		for range jobs.Kept {
			run(succeed)
		}
		pause()
		assert.Equal(t, append(slices.Repeat([]string{"succeeded"}, jobs.Kept), "paused"), marksOf(st))
	})
}

func TestPageSaysThatItCannotSeeAMissedRun(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		_, err := locks.OncePerTick(t.Context(), "report", hourly{}, succeed)
		require.NoError(t, err)
		time.Sleep(72 * time.Hour)
		assert.Contains(t, textOf(st), "0 did not succeed 0 paused "+
			"This page does not know the schedules, so it cannot tell that a run is missing. Use leasehold check for that.")
	})
}

func TestJobWithOnePausedSlotIsPartlyPaused(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		history := mutex.WithHistory(24 * time.Hour)
		require.NoError(t, locks.Do(t.Context(), "archive", succeed, history))
		require.NoError(t, locks.Counted("<b>", 2).Do(t.Context(), succeed, history))
		require.NoError(t, locks.Counted("sync", 2).Do(t.Context(), succeed, history))
		time.Sleep(time.Second)
		assert.NotContains(t, textOf(st), "partly")

		require.NoError(t, locks.Pause(t.Context(), "sync (2)", time.Hour, "<b>moving</b>"))
		assert.Regexp(t, `0 paused 1 partly paused .* newest last sync succeeded partly paused Slot “ sync \(2\) ” is paused by web1 `+
			`until Jan 1, 01:00:01 UTC \( <b>moving</b> \), but “ sync ” is not\. web1 `, textOf(st))

		require.NoError(t, locks.Pause(t.Context(), "<b> (2)", time.Minute, ""))
		assert.Contains(t, textOf(st), "Slot “ <b> (2) ” is paused by web1 until Jan 1, 00:01:01 UTC, but “ <b> ” is not.")

		time.Sleep(2 * time.Minute)
		require.NoError(t, locks.Pause(t.Context(), "sync", time.Hour, ""))
		assert.NotContains(t, textOf(st), "partly")
	})
}
