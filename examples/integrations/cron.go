package integrations

import (
	"context"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/aaravsoft/leasehold/mutex"
)

// CronOnce is like [Once], for a job of robfig/cron. Such a job has no context, so it keeps running if its lock is lost.
// The loss is then reported to the logger.
//
// CronOnce takes the job instead of returning a [cron.JobWrapper], because a wrapper in [cron.WithChain] would give all
// jobs one name, and only one of them would run.
func CronOnce(locks *mutex.Client, name string, hold time.Duration, logger cron.Logger, job cron.Job) cron.Job {
	task := Once(locks, name, hold, func(context.Context) error {
		job.Run()
		return nil
	})
	return cron.FuncJob(func() {
		if err := task(context.Background()); err != nil {
			logger.Error(err, "run under a lock", "name", name)
		}
	})
}
