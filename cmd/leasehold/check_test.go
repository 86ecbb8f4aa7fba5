package main

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func expect(t *testing.T, schedule string, within time.Duration) expectation {
	t.Helper()
	want := expectation{within: within}
	require.NoError(t, (&scheduleFlag{schedule: &want.schedule}).Set(schedule))
	return want
}

// successAt returns the history of a job whose only run was for a tick, as it is read at now by the database's clock.
func successAt(tick string, now time.Time) jobs.History {
	at := must(time.Parse(time.RFC3339, tick))
	return jobs.History{{Tick: at, Began: at, Age: now.Sub(at), TTL: time.Minute, Outcome: jobs.Succeeded}}
}

// The times are far from this machine's clock, so the test also shows that only the database's clock counts.
func TestCheckExpectsEachTickInTime(t *testing.T) {
	const within = 20 * time.Minute
	for name, c := range map[string]struct {
		schedule string
		ticks    []string // consecutive
	}{
		"a weekend": {"CRON_TZ=UTC 0 3 * * 1-5", []string{
			"2021-01-08T03:00:00Z", "2021-01-11T03:00:00Z", "2021-01-12T03:00:00Z",
		}},
		"a fixed time in a skipped hour": {"CRON_TZ=Europe/Berlin 30 2 * * *", []string{
			"2021-03-27T02:30:00+01:00", "2021-03-28T03:00:00+02:00", "2021-03-29T02:30:00+02:00",
		}},
		"a fixed time in a repeated hour": {"CRON_TZ=Europe/Berlin 30 2 * * *", []string{
			"2021-10-30T02:30:00+02:00", "2021-10-31T02:30:00+02:00", "2021-11-01T02:30:00+01:00",
		}},
		"every hour but the skipped one": {"CRON_TZ=America/New_York 30 * * * *", []string{
			"2061-03-13T00:30:00-05:00", "2061-03-13T01:30:00-05:00", "2061-03-13T03:30:00-04:00",
		}},
		"every hour and the repeated one": {"CRON_TZ=America/New_York 30 * * * *", []string{
			"2021-11-07T01:30:00-04:00", "2021-11-07T01:30:00-05:00", "2021-11-07T02:30:00-05:00",
		}},
		"a skipped midnight": {"CRON_TZ=America/Santiago @daily", []string{
			"2021-09-04T00:00:00-04:00", "2021-09-05T01:00:00-03:00", "2021-09-06T00:00:00-03:00",
		}},
		"the day before a skipped midnight": {"CRON_TZ=America/Santiago 0 12 * * 6", []string{
			"2021-08-28T12:00:00-04:00", "2021-09-04T12:00:00-04:00", "2021-09-11T12:00:00-03:00",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			want := expect(t, c.schedule, within)
			for i, tick := range c.ticks[1:] {
				previous := c.ticks[i]
				deadline := must(time.Parse(time.RFC3339, tick)).Add(within)

				found := must(want.judge(successAt(previous, deadline.Add(-time.Second))))
				assert.True(t, found.met, found.text)
				assert.Contains(t, found.text, "covers the tick of "+previous)

				found = must(want.judge(successAt(previous, deadline)))
				assert.Equal(t, finding{text: "has not succeeded for the tick of " + tick}, found)

				found = must(want.judge(successAt(tick, deadline)))
				assert.True(t, found.met, found.text)
			}
		})
	}
}

func TestCheckAcceptsAnySuccessWithinTheLongestTime(t *testing.T) {
	want := expect(t, "CRON_TZ=Europe/Berlin 0 3 * * *", math.MaxInt64)
	assert.True(t, must(want.judge(successAt("2021-01-08T03:00:00+01:00", time.Now()))).met)
	assert.False(t, must(want.judge(nil)).met)
}

// checked returns the exit code of a check of "job", and all that it prints.
func checked(t *testing.T, st jobs.Store, want expectation) (code int, text string) {
	t.Helper()
	var said strings.Builder
	a := &app{stdout: tempFile(t), notices: display.NewNotices(&said), address: &address.Settings{}}
	if err := a.check(t.Context(), st, "job", want); err != nil {
		code = codeOf(err)
	}
	a.notices.Flush()
	return code, contents(t, a.stdout) + said.String()
}

func TestCheckAlertsForARunThatIsStillWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock starts on 2000-01-01
		st := memory.New()
		locks := must(mutex.New(st, mutex.Config{}))
		defer locks.Close(context.Background())
		want := expect(t, "CRON_TZ=UTC @hourly", time.Minute)
		must(locks.OncePerTick(t.Context(), "job", want.schedule, func(context.Context) error { return nil }))

		time.Sleep(time.Hour)
		must(locks.OncePerTick(t.Context(), "job", want.schedule, func(context.Context) error {
			time.Sleep(time.Minute - time.Second)
			code, text := checked(t, st, want)
			assert.Zero(t, code, text)

			time.Sleep(time.Second)
			code, text = checked(t, st, want)
			assert.Equal(t, codeNoMatch, code)
			assert.Regexp(t, `^"job" has not succeeded for the tick of 2000-01-01T01:00:00Z; last run.*: running`, text)
			return nil
		}))

		code, text := checked(t, st, want)
		assert.Zero(t, code, text)
	})
}

func TestCheckWarnsBeforeAHistoryExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		st := memory.New()
		locks := must(mutex.New(st, mutex.Config{}))
		defer locks.Close(context.Background())
		want := expect(t, "CRON_TZ=UTC @monthly", 90*time.Minute)
		succeed := func(keep time.Duration) {
			must(locks.OncePerTick(t.Context(), "job", want.schedule, func(context.Context) error { return nil }, mutex.WithHistory(keep)))
		}

		succeed(7 * day)
		code, text := checked(t, st, want)
		assert.Zero(t, code)
		assert.Contains(t, text, "remembered for only 7d; to look back further, run the job with --history 32d\n")

		time.Sleep(8 * day)
		code, text = checked(t, st, want)
		assert.Equal(t, codeNoMatch, code)
		assert.Contains(t, text, "has not succeeded for the tick of 2000-01-01T00:00:00Z; no run is known")

		time.Sleep(23 * day)
		succeed(32 * day)
		code, text = checked(t, st, want)
		assert.Zero(t, code)
		assert.NotContains(t, text, "remembered")
	})
}

func TestSuccessFromTheFutureSilencesNoMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day, year = 24 * time.Hour, 365 * 24 * time.Hour
		const ignored = "; runs that are dated in the future do not count"
		st := memory.New()
		locks := must(mutex.New(st, mutex.Config{}))
		defer locks.Close(context.Background())

		daily := expect(t, "CRON_TZ=UTC @daily", time.Hour)
		recently := expectation{within: 2 * time.Hour}
		run := func(result error) {
			ran, _ := locks.OncePerTick(t.Context(), "job", daily.schedule, func(context.Context) error { return result })
			require.True(t, ran)
			time.Sleep(time.Hour)
		}
		assertChecked := func(want expectation, wantCode int, pattern string) {
			t.Helper()
			code, text := checked(t, st, want)
			assert.Equal(t, wantCode, code)
			assert.Regexp(t, `^"job" `+pattern+"\n$", text)
		}
		missed := func() bool {
			_, missed, err := locks.MissedTick(t.Context(), "job", daily.schedule, daily.within)
			require.NoError(t, err)
			return missed
		}

		st.Step(year)
		require.NoError(t, locks.Do(t.Context(), "job", func(context.Context) error { return nil }, mutex.WithHistory(30*day)))
		time.Sleep(time.Second)
		st.Step(-year)
		time.Sleep(time.Hour)
		assertChecked(daily, codeNoMatch, "has not succeeded for the tick of 2000-01-01T00:00:00Z"+ignored)
		assertChecked(recently, codeNoMatch, "has not succeeded within 2h"+ignored)
		assert.True(t, missed())

		st.Step(year)
		run(nil)
		st.Step(-year)
		assertChecked(daily, 0, "has succeeded for the tick of 2000-01-01T00:00:00Z")
		assert.False(t, missed(), "the record names this very tick")

		for range 2 * jobs.Kept {
			time.Sleep(day - time.Hour)
			run(nil)
			assertChecked(daily, 0, "succeeded 1h ago, which covers the tick of .*")
			assertChecked(recently, 0, "succeeded 1h ago")
			assert.False(t, missed())
		}

		time.Sleep(10 * day)
		assertChecked(daily, codeNoMatch, "has not succeeded for the tick of 2000-01-31T00:00:00Z"+ignored+
			"; last run, for the tick of 2000-01-21T00:00:00Z: succeeded.*")
		assertChecked(recently, codeNoMatch, "has not succeeded within 2h"+ignored+"; it has not run since it succeeded 10d.* ago")
		assert.True(t, missed())

		run(errors.New("the disk is full"))
		assertChecked(recently, codeNoMatch, "has not succeeded within 2h"+ignored+`; last run: failed \(the disk is full\).*`)
		assert.Len(t, must(locks.History(t.Context(), "job")), jobs.Kept+2, "the history still shows both runs")

		time.Sleep(day)
		must(locks.OncePerTick(t.Context(), "job", daily.schedule, func(context.Context) error {
			time.Sleep(time.Minute)
			assertChecked(recently, codeNoMatch, ".*"+ignored+"; last run: running.*; last failure: failed.*")
			return nil
		}))
	})
}

func TestShowFollowsTheLastTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		locks := must(mutex.New(st, mutex.Config{}))
		defer locks.Close(context.Background())
		hourly := expect(t, "CRON_TZ=UTC @hourly", 0).schedule
		start := func(result error) {
			ran, _ := locks.OncePerTick(t.Context(), "job", hourly, func(context.Context) error { return result }, mutex.WithReopenOnFailure())
			require.True(t, ran)
		}
		shown := func() string {
			rows := must(lastTick(t.Context(), st, "job", must(readHistory(t.Context(), st, "job"))))
			return display.Align(rows)
		}

		start(nil)
		assert.Contains(t, shown(), "T00:00:00Z, taken by")

		time.Sleep(time.Hour) // the row of the first tick is still there
		start(errors.New("the disk is full"))
		assert.Contains(t, shown(), "T01:00:00Z, free again")

		time.Sleep(time.Minute)
		start(nil)
		assert.Contains(t, shown(), "T01:00:00Z, taken by")

		time.Sleep(24 * time.Hour)
		assert.Contains(t, shown(), "T01:00:00Z, done by")

		start(errors.New("the disk is full"))
		time.Sleep(store.MaxHold)
		assert.Contains(t, shown(), "T01:00:00Z, too long ago")
	})
}
