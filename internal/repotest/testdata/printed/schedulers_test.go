package printed

import (
	"context"
	"log"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

const day = 24 * time.Hour

// dailyJob is the job that all instances schedule.
type dailyJob struct {
	locks *mutex.Client
	runs  atomic.Int32
}

func newDailyJob(t *testing.T) *dailyJob {
	return &dailyJob{locks: mutextest.New(t, mutex.Config{}).Client}
}

// instance returns the schedulers of a new instance, which have not been started.
func (j *dailyJob) instance(t *testing.T) (*cron.Cron, gocron.Scheduler) {
	c, s, err := schedulers(t.Context(), j.locks, func(context.Context) error {
		j.runs.Add(1)
		return nil
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		<-c.Stop().Done()
		assert.NoError(t, s.Shutdown())
	})
	return c, s
}

// fire calls the task of a new instance, as its timer would.
func (j *dailyJob) fire(t *testing.T) {
	c, _ := j.instance(t)
	c.Entries()[0].Job.Run()
}

// sleepUntilTick advances the fake clock, which begins at midnight, to the first tick plus offset.
func sleepUntilTick(offset time.Duration) { time.Sleep(3*time.Hour + offset) }

func TestSchedulersDoNotRepeatATickAfterAFreeze(t *testing.T) {
	for _, late := range []time.Duration{time.Second, 5 * time.Hour, day - time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var output strings.Builder
			defer log.SetOutput(log.Writer())
			log.SetOutput(&output)
			job := newDailyJob(t)

			sleepUntilTick(0)
			job.fire(t)
			time.Sleep(late)
			job.fire(t)
			assert.EqualValues(t, 1, job.runs.Load(), late)
			assert.Empty(t, output.String(), late)

			time.Sleep(day - late)
			job.fire(t)
			assert.EqualValues(t, 2, job.runs.Load(), "the next tick after %v", late)
		})
	}
}

func TestSchedulersRunATickThatNobodyHasRun(t *testing.T) {
	for _, offset := range []time.Duration{-30 * time.Second, 0, 20 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			job := newDailyJob(t)
			sleepUntilTick(offset)
			job.fire(t)
			assert.EqualValues(t, 1, job.runs.Load(), offset)
		})
	}
}

func TestSchedulersIgnoreTheLocalTimeZone(t *testing.T) {
	defer func(local *time.Location) { time.Local = local }(time.Local)

	// In Athens, 28 March 2027 has no 03:00.
	noon := time.Date(2027, time.March, 26, 12, 0, 0, 0, time.UTC)
	for name, start := range map[string]func(*cron.Cron, gocron.Scheduler){
		"cron":   func(c *cron.Cron, _ gocron.Scheduler) { c.Start() },
		"gocron": func(_ *cron.Cron, s gocron.Scheduler) { s.Start() },
	} {
		for _, zones := range [][]string{{"Europe/Athens"}, {"America/New_York", "Asia/Singapore"}} {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(noon))
				job := newDailyJob(t)
				for _, zone := range zones {
					local, err := time.LoadLocation(zone)
					require.NoError(t, err)
					time.Local = local
					start(job.instance(t))
					synctest.Wait()
				}

				time.Sleep(4 * day)
				assert.EqualValues(t, 4, job.runs.Load(), "%s in %v", name, zones)
			})
		}
	}
}
