package printed

import (
	"context"
	"errors"
	"log"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

const day = 24 * time.Hour

// fleet is a service whose instances all run one of the samples.
type fleet struct {
	sample func(context.Context, *mutex.Client, func(context.Context) error) error
	store  *memory.Store
	takes  time.Duration // how long a run takes

	mu       sync.Mutex
	failures int      // how many runs are still to fail
	runs     []string // for each run, the day of its tick, when it began, and how it ended
	logged   strings.Builder
}

// withEachScheduler runs a test for both libraries. It begins at 02:50 on January 2, a day after a tick that has run.
func withEachScheduler(t *testing.T, test func(*testing.T, *fleet)) {
	for name, sample := range schedulers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fleet{sample: sample, store: memory.New()}
				defer log.SetOutput(log.Writer())
				log.SetOutput(f)

				time.Sleep(2*time.Hour + 50*time.Minute)
				stop := f.start(t)
				time.Sleep(day)
				require.NoError(t, stop())
				require.Equal(t, []string{"Jan 1 at 03:00: done"}, f.takeRuns())

				test(t, f)
			})
		})
	}
}

// start starts an instance. stop sends it SIGTERM, and waits until it would exit.
func (f *fleet) start(t *testing.T) (stop func() error) {
	locks, err := mutex.New(f.store, mutex.Config{})
	require.NoError(t, err)
	ctx, terminate := context.WithCancel(context.Background())
	exited := make(chan error)
	go func() { exited <- runService(ctx, locks, &http.Server{}, f.scheduler(locks), absent) }()
	synctest.Wait()

	stop = sync.OnceValue(func() error {
		terminate()
		terminated := time.Now()
		err := <-exited
		assert.Less(t, time.Since(terminated), 30*time.Second, "Kubernetes would have killed the process")

		_, closed := locks.TryLock(context.Background(), "other")
		assert.ErrorIs(t, closed, mutex.ErrClosed)
		synctest.Wait()
		return err
	})
	t.Cleanup(func() { _ = stop() })
	return stop
}

// scheduler returns the function runScheduler of an instance.
func (f *fleet) scheduler(locks *mutex.Client) func(context.Context) error {
	return func(ctx context.Context) error { return f.sample(ctx, locks, f.report) }
}

// report is the job.
func (f *fleet) report(ctx context.Context) (err error) {
	tick, _ := mutex.TickFromContext(ctx)
	run := tick.UTC().Format("Jan 2") + time.Now().UTC().Format(" at 15:04: ")
	select {
	case <-time.After(f.takes):
	case <-ctx.Done():
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		f.runs = append(f.runs, run+"canceled")
		return ctx.Err()
	case f.failures > 0:
		f.failures--
		f.runs = append(f.runs, run+"failed")
		return errors.New("the disk is full")
	}
	f.runs = append(f.runs, run+"done")
	return nil
}

// takeRuns returns the runs that have ended since the last call.
func (f *fleet) takeRuns() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() { f.runs = nil }()
	return slices.Clone(f.runs)
}

// Write receives the log.
func (f *fleet) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logged.Write(line)
}

func (f *fleet) log() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logged.String()
}

func TestSchedulersRunEachTickOnce(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.takes = 40 * time.Minute
		for range 3 {
			f.start(t)
		}
		time.Sleep(2 * day)
		assert.Equal(t, []string{"Jan 2 at 03:00: done", "Jan 3 at 03:00: done"}, f.takeRuns())
		assert.Empty(t, f.log())
	})
}

func TestSchedulersLetARunFinishDuringADeploy(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.takes = time.Minute + 19*time.Second
		stop := f.start(t)
		time.Sleep(11 * time.Minute)

		f.start(t)
		require.NoError(t, stop())
		assert.Equal(t, []string{"Jan 2 at 03:00: done"}, f.takeRuns())

		time.Sleep(20 * time.Hour)
		assert.Empty(t, f.takeRuns())
		assert.Empty(t, f.log())
	})
}

func TestSchedulersRetryARunThatADeployHasCanceled(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.takes = time.Hour
		stop := f.start(t)
		time.Sleep(11 * time.Minute)

		for _, canceled := range []string{"Jan 2 at 03:00: canceled", "Jan 2 at 03:30: canceled"} {
			stopNext := f.start(t)
			time.Sleep(15 * time.Minute) // the new instance skips the tick once
			_ = stop()                   // gocron reports its timeout
			assert.Equal(t, []string{canceled}, f.takeRuns())

			stop = stopNext
			time.Sleep(15 * time.Minute)
		}

		time.Sleep(20 * time.Hour)
		assert.Equal(t, []string{"Jan 2 at 04:00: done"}, f.takeRuns())
		assert.Equal(t, 2, strings.Count(f.log(), "canceled"), f.log())
	})
}

func TestSchedulersRetryAFailedRun(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.failures = 1
		f.start(t)
		time.Sleep(20 * time.Hour)
		assert.Equal(t, []string{"Jan 2 at 03:00: failed", "Jan 2 at 03:15: done"}, f.takeRuns())
		assert.Contains(t, f.log(), "the disk is full")
	})
}

func TestSchedulersCatchUpAfterAllInstancesWereDown(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		time.Sleep(3*time.Hour + 50*time.Minute)
		f.start(t)
		time.Sleep(time.Hour)
		assert.Equal(t, []string{"Jan 2 at 06:45: done"}, f.takeRuns())
	})
}

func TestSchedulersStopRetryingAfterFourHours(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, f *fleet) {
		f.failures = 1000
		f.start(t)
		time.Sleep(day)
		runs := f.takeRuns()
		require.Len(t, runs, 16)
		assert.Equal(t, "Jan 2 at 06:45: failed", runs[15])
	})
}

func TestSchedulersIgnoreTheLocalTimeZone(t *testing.T) {
	defer func(local *time.Location) { time.Local = local }(time.Local)

	for _, zone := range []string{"Europe/Athens", "Asia/Kathmandu"} {
		local, err := time.LoadLocation(zone)
		require.NoError(t, err)
		time.Local = local

		withEachScheduler(t, func(t *testing.T, f *fleet) {
			// In Athens, 28 March 2027 has no 03:00.
			time.Sleep(time.Until(time.Date(2027, time.March, 27, 2, 50, 0, 0, time.UTC)))
			f.start(t)
			time.Sleep(3 * day)
			assert.Equal(t, []string{"Mar 27 at 03:00: done", "Mar 28 at 03:00: done", "Mar 29 at 03:00: done"}, f.takeRuns())
		})
	}
}
