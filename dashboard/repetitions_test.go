package dashboard_test

import (
	"context"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

type daily struct{}

func (daily) Next(t time.Time) time.Time { return t.UTC().Truncate(24 * time.Hour).Add(24 * time.Hour) }

// january returns the tick of a day in the month in which fake time begins.
func january(day int) time.Time { return time.Date(2000, time.January, day, 0, 0, 0, 0, time.UTC) }

// runReport runs the daily job "report", and then lets a minute pass.
func runReport(t *testing.T, locks *mutex.Client, work func(context.Context) error, options ...mutex.Option) {
	t.Helper()
	ran, err := locks.OncePerTick(t.Context(), "report", daily{}, work, options...)
	require.True(t, ran, "%v", err)
	time.Sleep(time.Minute)
}

var tickInHistory = regexp.MustCompile(`began [^U]+UTC tick (\S+)`)

// ticksOf returns the ticks in the list that the column History opens.
func ticksOf(st *memory.Store) (ticks []string) {
	for _, match := range tickInHistory.FindAllStringSubmatch(textOf(st), -1) {
		ticks = append(ticks, match[1])
	}
	return ticks
}

func TestPageHasTheSameRunsAsTheHistory(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		time.Sleep(time.Until(january(20)))
		runReport(t, locks, succeed)
		for day := range jobs.Kept + 2 {
			runReport(t, locks, succeed, mutex.WithRepeat(january(1+day)))
		}

		history, err := locks.History(t.Context(), "report")
		require.NoError(t, err)
		var want []string
		for _, run := range slices.Backward(history) {
			want = append(want, jobs.TickTime(run.Tick))
		}
		require.Contains(t, want, "2000-01-20T00:00:00Z")
		assert.Equal(t, want, ticksOf(st))
		assert.Len(t, marksOf(st), len(want))
	})
}

func TestHeadingsAreTrueAfterARepetition(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		time.Sleep(time.Until(january(20)))
		runReport(t, locks, fail)
		runReport(t, locks, succeed, mutex.WithRepeat(january(3)))

		// The row describes the open failure, so no heading may call it the last run.
		assert.Contains(t, textOf(st), "Name and outcome Instance and duration Began Last success History, newest last "+
			"report failed <i>disk</i> full web1 0s 2m ago Jan 20, 00:00:00 UTC tick 2000-01-20T00:00:00Z 1m ago")
		assert.Equal(t, []string{"failed", "succeeded"}, marksOf(st))
		assert.Equal(t, []string{"2000-01-20T00:00:00Z", "2000-01-03T00:00:00Z"}, ticksOf(st))
	})
}

func TestOnlyATickBeforeTheFailedOneDoesNotCount(t *testing.T) {
	withJobs(t, func(t *testing.T, st *memory.Store, locks *mutex.Client) {
		time.Sleep(time.Until(january(20)))
		runReport(t, locks, succeed)
		runReport(t, locks, fail, mutex.WithRepeat(january(3)))

		runReport(t, locks, succeed, mutex.WithRepeat(january(2)))
		assert.Regexp(t, `1 job needs attention .* report failed`, textOf(st))

		runReport(t, locks, succeed, mutex.WithRepeat(january(4)))
		assert.Contains(t, textOf(st), "report succeeded")
		assert.NotContains(t, textOf(st), "attention")
	})
}
