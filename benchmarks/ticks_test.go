package benchmarks

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// dailySince is a schedule that is due every day at the time of an origin in the past.
type dailySince struct{ origin time.Time }

func (s dailySince) Next(t time.Time) time.Time {
	return s.origin.Add(t.Sub(s.origin).Truncate(24*time.Hour) + 24*time.Hour)
}

// startJob starts a job, and reports whether it has run.
type startJob func(ctx context.Context, locks *mutex.Client, name string) (ran bool, err error)

// BenchmarkScheduledJob compares OncePerTick with Once on PostgreSQL, and with OncePerTick under WithReopenOnCrash. They
// take turns, so that other load on the machine affects all of them.
func BenchmarkScheduledJob(b *testing.B) {
	server := meteredPostgres(b).behindProxy(b)
	st := server.store(b)

	schedule := dailySince{time.Now().Add(-100*24*time.Hour - time.Hour).Round(0)}
	nothing := func(context.Context) error { return nil }
	starts := map[string]startJob{
		"Once": func(ctx context.Context, locks *mutex.Client, name string) (bool, error) {
			// Without the option, only the first 1,000 names would be recorded.
			return locks.Once(ctx, name, 4*time.Hour, nothing, mutex.WithHistory(time.Hour))
		},
		"OncePerTick": func(ctx context.Context, locks *mutex.Client, name string) (bool, error) {
			return locks.OncePerTick(ctx, name, schedule, nothing, mutex.WithHistory(time.Hour))
		},
		"WithReopenOnCrash": func(ctx context.Context, locks *mutex.Client, name string) (bool, error) {
			return locks.OncePerTick(ctx, name, schedule, nothing, mutex.WithHistory(time.Hour), mutex.WithReopenOnCrash())
		},
	}

	rounds := 0
	for _, c := range []struct {
		name    string
		tenants int
		skips   bool
	}{{"run", 1, false}, {"skip", 1, true}, {"burst of runs", 1000, false}, {"burst of skips", 1000, true}} {
		b.Run(c.name, func(b *testing.B) {
			took := map[string]time.Duration{}
			trips := map[string]float64{}
			for b.Loop() {
				for method, start := range starts {
					rounds++
					round := jobRound{store: st, start: start, prefix: fmt.Sprint("job ", rounds), tenants: c.tenants}
					if c.skips {
						round.measure(b, true)
					}
					trips[method] += server.count(func() { took[method] += round.measure(b, !c.skips) })["round-trips"]
				}
			}

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(took["OncePerTick"])/float64(took["Once"]), "ratio")
			for method := range starts {
				b.ReportMetric(took[method].Seconds()*1000/float64(b.N), method+"-ms")
				b.ReportMetric(trips[method]/float64(b.N), method+"-round-trips")
			}
		})
	}
}

// jobRound starts one job for each tenant at the same time.
type jobRound struct {
	store   store.Store
	start   startJob
	prefix  string
	tenants int
}

// measure returns how long the starts take. Afterward it waits for their background work, which would slow the next round.
func (r jobRound) measure(b *testing.B, wantRun bool) time.Duration {
	locks, err := mutex.New(r.store, mutex.Config{})
	require.NoError(b, err)

	began := time.Now()
	var starts errgroup.Group
	for tenant := range r.tenants {
		starts.Go(func() error {
			ran, err := r.start(b.Context(), locks, fmt.Sprint(r.prefix, "/", tenant))
			if err == nil && ran != wantRun {
				return fmt.Errorf("ran is %v for tenant %d", ran, tenant)
			}
			return err
		})
	}
	require.NoError(b, starts.Wait())
	took := time.Since(began)

	require.NoError(b, locks.Close(b.Context()))
	return took
}

// BenchmarkRepeatAndMissedTick measures both calls with 10, 100 and 10,000 jobs in the table. A history is read in pages of 100
// rows, which the smallest table does not fill, so the ratio compares the other two. Each size has a PostgreSQL server of its
// own, and the sizes take turns.
func BenchmarkRepeatAndMissedTick(b *testing.B) {
	schedule := dailySince{time.Now().Add(-100*24*time.Hour - time.Hour).Round(0)}
	latest := schedule.Next(time.Now()).Add(-24 * time.Hour)
	nothing := func(context.Context) error { return nil }
	start := func(ctx context.Context, locks *mutex.Client, name string) (bool, error) {
		return locks.OncePerTick(ctx, name, schedule, nothing)
	}

	clients := map[int]*mutex.Client{}
	for _, jobs := range []int{10, 100, 10_000} {
		st := meteredPostgres(b).store(b)
		for group := range jobs / 10 {
			jobRound{store: st, start: start, prefix: fmt.Sprint("job ", group), tenants: 10}.measure(b, true)
		}

		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(b, err)
		defer locks.Close(b.Context())
		clients[jobs] = locks
	}

	const name = "job 0/5"
	for method, call := range map[string]func(*mutex.Client) error{
		"WithRepeat": func(locks *mutex.Client) error {
			_, err := locks.OncePerTick(b.Context(), name, schedule, nothing, mutex.WithRepeat(latest))
			return err
		},
		"MissedTick": func(locks *mutex.Client) error {
			_, _, err := locks.MissedTick(b.Context(), name, schedule, time.Minute)
			return err
		},
	} {
		b.Run(method, func(b *testing.B) {
			took := map[int]time.Duration{}
			for b.Loop() {
				for jobs, locks := range clients {
					began := time.Now()
					require.NoError(b, call(locks))
					took[jobs] += time.Since(began)
				}
			}

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(took[10_000])/float64(took[100]), "ratio")
			for jobs := range clients {
				b.ReportMetric(took[jobs].Seconds()*1000/float64(b.N), fmt.Sprint(jobs, "-jobs-ms"))
			}
		})
	}
}
