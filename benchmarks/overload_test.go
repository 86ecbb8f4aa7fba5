package benchmarks

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/pgtest"
	"github.com/aaravsoft/leasehold/internal/testkit/plot"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/postgres"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

// listedStore is a store whose rows can be counted.
type listedStore interface {
	store.Store
	store.Inspector
	Close() error
}

// BenchmarkOverload sends requests to one client at a fixed rate, without waiting for earlier ones to finish. Each
// request has its own name, 5 ms of work and a deadline of 1 s. The rate doubles until the store is overloaded, and
// finer steps then find the peak throughput. A sustained load of twice that peak follows, and then a burst. Run it with
// -benchtime 1x; -pictures DIR plots throughput against load.
func BenchmarkOverload(b *testing.B) {
	picture := plot.Lines{
		Title: "Requests served in each second", Subtitle: "One client. Each request has its own name, 5 ms of work and a deadline of 1 s.",
		X: "requests offered in each second", Format: chart.Number, Linear: true,
	}
	for _, server := range []struct {
		name, color string
		first       int // rate
		open        func(b *testing.B) listedStore
	}{
		{"PostgreSQL", chart.Blue, 4000, distantPostgres},
		{"SQLite", chart.Green, 2000, func(b *testing.B) listedStore {
			st, err := sqlite.Open(filepath.Join(b.TempDir(), "locks.db"))
			require.NoError(b, err)
			return st
		}},
		{"MySQL", "", 1000, func(b *testing.B) listedStore { st, _ := durableMySQL(b); return st() }},
		{"simulated SQL Server", "", 1000, func(b *testing.B) listedStore { return sqlServer(b, simtest.Run(b, mssqlsim.Options{}).DSN()) }},
		{"SQL Server store", chart.Amber, 1000, func(b *testing.B) listedStore { return sqlServer(b, os.Getenv("LEASEHOLD_MSSQL_DSN")) }},
	} {
		b.Run(server.name, func(b *testing.B) {
			st := server.open(b)
			b.Cleanup(func() { require.NoError(b, st.Close()) })
			if points := overload(b, st, server.first); server.color != "" {
				picture.Lines = append(picture.Lines, plot.Line{Name: server.name, Color: server.color, Points: points})
			}
		})
	}
	if *pictures != "" {
		f, err := os.Create(filepath.Join(*pictures, "overload.svg"))
		require.NoError(b, err)
		defer f.Close()
		require.NoError(b, picture.Write(f))
	}
}

// distantPostgres returns a store on a server that has fsync on, with 1 ms of added network latency.
func distantPostgres(b *testing.B) listedStore {
	address, err := url.Parse(pgtest.Start(b, "fsync = on").DSN())
	require.NoError(b, err)
	network, err := proxy.New(address.Host)
	require.NoError(b, err)
	b.Cleanup(network.Close)
	network.Delay(time.Millisecond, 0)
	address.Host = network.Address()
	st, err := postgres.Open(address.String(), postgres.Config{})
	require.NoError(b, err)
	require.NoError(b, st.EnsureSchema(b.Context()))
	return st
}

func sqlServer(b *testing.B, dsn string) listedStore {
	if dsn == "" {
		b.Skip("LEASEHOLD_MSSQL_DSN is not set")
	}
	st, err := mssql.Open(dsn, mssql.Config{Schema: "leasehold", Table: "Benchmark"})
	require.NoError(b, err)
	require.NoError(b, st.EnsureSchema(b.Context()))
	return st
}

// overload reports the metrics for one store, and returns pairs of offered load and throughput.
func overload(b *testing.B, st listedStore, first int) (points [][2]float64) {
	locks := client(b, st, mutex.Config{})
	held, err := locks.Lock(b.Context(), "overload/held", mutex.WithTTL(6*time.Second))
	require.NoError(b, err)
	offer(b, locks, first/4, first/2, first/2) // warm up the connections

	// steady sends requests at a constant rate, and returns the throughput after the first second.
	steady := func(rate, seconds int) int {
		_, ended := offer(b, locks, slices.Repeat([]int{rate}, seconds)...)
		b.Logf("at %d per second: %v", rate, ended)
		points = append(points, [2]float64{float64(rate), float64(mean(ended[1:]))})
		return mean(ended[1:])
	}
	rough := 0
	for rate := first; rough >= rate*4/10 || rate == first; rate *= 2 {
		rough = max(rough, steady(rate, 2))
	}
	points = slices.DeleteFunc(points, func(p [2]float64) bool { return p[0] >= float64(rough) }) // longer runs below replace these points
	best := 0
	for _, percent := range []int{100, 115, 130, 160} {
		best = max(best, steady(rough*percent/100, 3))
	}
	lasting := steady(2*best, 7)
	usual := best * 6 / 10
	burst, _ := offer(b, locks, usual, 3*usual, 3*usual, 3*usual, usual, usual, usual, usual)
	b.Logf("at %d per second, with a burst: %v", usual, burst)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(best), "best/s")
	b.ReportMetric(100*float64(lasting)/float64(best), "%-of-best-at-twice")
	b.ReportMetric(100*float64(min(burst[6], burst[7]))/float64(usual), "%-2s-after-burst")

	require.NoError(b, held.Unlock())
	time.Sleep(3 * time.Second)
	for row, err := range st.List(b.Context(), "overload/") {
		require.NoError(b, err)
		require.Zero(b, row.Left, "%s is left", row.Name)
	}
	return points
}

var requests atomic.Int64

// offer sends requests for one second at each of the given rates. It counts the successful requests twice: by the
// second in which they arrived, and by the second in which they finished. While a queue is growing, only the latter
// shows the store's throughput.
func offer(b *testing.B, locks *mutex.Client, rates ...int) (came, ended []int) {
	came, ended = make([]int, len(rates)), make([]int, len(rates)+1)
	var mu sync.Mutex
	var all sync.WaitGroup
	began := time.Now()
	for second, rate := range rates {
		for i := range rate {
			due := began.Add(time.Duration(second)*time.Second + time.Duration(i)*time.Second/time.Duration(rate))
			time.Sleep(time.Until(due))
			all.Go(func() {
				ctx, cancel := context.WithDeadline(context.Background(), due.Add(time.Second))
				defer cancel()
				g, err := locks.Lock(ctx, fmt.Sprint("overload/", requests.Add(1)))
				if err != nil {
					return
				}
				if time.Sleep(5 * time.Millisecond); ctx.Err() == nil {
					mu.Lock()
					came[second]++
					ended[min(int(time.Since(began)/time.Second), len(rates))]++
					mu.Unlock()
				}
				assert.NoError(b, g.Unlock())
			})
		}
	}
	all.Wait()
	return came, ended[:len(rates)]
}

func mean(counts []int) int {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return sum / len(counts)
}
