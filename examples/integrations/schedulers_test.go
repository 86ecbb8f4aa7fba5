package integrations

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"
	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
	"github.com/aaravsoft/leasehold/store/memory"
)

const (
	schedule = "* * * * *" // each minute
	interval = time.Minute
	ticks    = 50
)

// instance is one of three processes that run the same schedule.
type instance struct {
	locks *mutex.Client
	ahead time.Duration // how far its clock is ahead of the others
	runs  *runs
}

// runs counts how often the job ran at each tick.
type runs struct {
	mu sync.Mutex
	at map[int64]int
}

// job does its work for 1 ms to 2 s.
func (i instance) job() {
	tick := time.Now().Add(i.ahead).Unix() / int64(interval.Seconds())
	i.runs.mu.Lock()
	i.runs.at[tick]++
	i.runs.mu.Unlock()
	time.Sleep([]time.Duration{time.Millisecond, 300 * time.Millisecond, 2 * time.Second}[tick%3])
}

// TestSchedulers runs three instances, whose clocks are up to a second apart, in fake time.
func TestSchedulers(t *testing.T) {
	for name, start := range map[string]func(t *testing.T, i instance) (stop func()){
		"cron": func(t *testing.T, i instance) func() {
			return i.cron(t, cron.FuncJob(i.task(t)))
		},
		"gocron": func(t *testing.T, i instance) func() {
			return i.gocron(t, i.task(t))
		},
		"gocron, Elector": func(t *testing.T, i instance) func() {
			elector := &GocronElector{}
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _ = elector.Campaign(ctx, i.locks, "scheduler") }()
			stop := i.gocron(t, i.job, gocron.WithDistributedElector(elector))
			return func() { stop(); cancel() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st, all := memory.New(), &runs{at: map[int64]int{}}
				time.Sleep(interval / 2) // start between two ticks
				for _, ahead := range []time.Duration{0, 500 * time.Millisecond, time.Second} {
					locks, err := mutex.New(st, mutex.Config{})
					require.NoError(t, err)
					defer func() { require.NoError(t, locks.Close(context.Background())) }()
					defer start(t, instance{locks, ahead, all})()
				}
				time.Sleep(ticks * interval)
				all.mu.Lock()
				defer all.mu.Unlock()
				require.Len(t, all.at, ticks)
				for tick, n := range all.at {
					require.Equal(t, 1, n, "runs at tick %d", tick)
				}
			})
		})
	}
}

func TestTickHasTheZoneOfItsSchedule(t *testing.T) {
	daily, err := cron.ParseStandard("CRON_TZ=Asia/Tokyo 0 3 * * *")
	require.NoError(t, err)
	locks := mutextest.New(t, mutex.Config{}).Client

	ran, err := locks.OncePerTick(t.Context(), "export", daily, func(ctx context.Context) error {
		tick, _ := mutex.TickFromContext(ctx)
		assert.Equal(t, "2026-01-05T03:00:00+09:00", tick.Format(time.RFC3339))
		return nil
	}, mutex.WithRepeat(time.Date(2026, 1, 4, 18, 0, 0, 0, time.UTC)))
	require.NoError(t, err)
	assert.True(t, ran)
}

// task returns a task that does the job once per tick.
func (i instance) task(t *testing.T) func() {
	each := parseSchedule(t)
	return func() {
		_, err := i.locks.OncePerTick(t.Context(), "report", each, func(context.Context) error {
			i.job()
			return nil
		})
		assert.NoError(t, err)
	}
}

func parseSchedule(t *testing.T) cron.Schedule {
	each, err := cron.ParseStandard(schedule)
	require.NoError(t, err)
	return each
}

func (i instance) cron(t *testing.T, job cron.Job) (stop func()) {
	c := cron.New()
	c.Schedule(aheadSchedule{parseSchedule(t), i.ahead}, job)
	c.Start()
	return func() { <-c.Stop().Done() }
}

// aheadSchedule is the schedule of a process whose clock is ahead.
type aheadSchedule struct {
	cron.Schedule
	ahead time.Duration
}

func (s aheadSchedule) Next(now time.Time) time.Time {
	return s.Schedule.Next(now.Add(s.ahead)).Add(-s.ahead)
}

func (i instance) gocron(t *testing.T, task func(), options ...gocron.SchedulerOption) (stop func()) {
	s, err := gocron.NewScheduler(append(options, gocron.WithClock(aheadClock{clockwork.NewRealClock(), i.ahead}))...)
	require.NoError(t, err)
	_, err = s.NewJob(gocron.CronJob(schedule, false), gocron.NewTask(task))
	require.NoError(t, err)
	s.Start()
	return func() { require.NoError(t, s.Shutdown()) }
}

// aheadClock is the clock of a process whose clock is ahead.
type aheadClock struct {
	clockwork.Clock
	ahead time.Duration
}

func (c aheadClock) Now() time.Time                  { return c.Clock.Now().Add(c.ahead) }
func (c aheadClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }
func (c aheadClock) Until(t time.Time) time.Duration { return t.Sub(c.Now()) }
