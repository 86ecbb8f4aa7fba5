package benchmarks

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/testkit/plot"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var (
	growth   = flag.Bool("growth", false, "TestGrowth simulates all sizes, and prints the figures of docs/performance.md")
	pictures = flag.String("pictures", "", "with -growth or -bench Overload: write the chart into this directory")
)

// network simulates the connection to an in-memory store, in fake time. It counts the calls of all clients that use it.
type network struct {
	*memory.Store
	trip  atomic.Int64 // the duration of one round trip
	calls atomic.Int64
	rows  atomic.Int64 // the number of rows that renewals have written
}

func send[T any](n *network, call func() (T, error)) (T, error) {
	n.calls.Add(1)
	half := time.Duration(n.trip.Load() / 2)
	time.Sleep(half)
	defer time.Sleep(half)
	return call()
}

func (n *network) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return send(n, func() (store.Lease, error) { return n.Store.Acquire(ctx, c) })
}

func (n *network) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	n.rows.Add(int64(len(claims)))
	return send(n, func() ([]store.Result, error) { return n.Store.Renew(ctx, claims) })
}

func (n *network) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return send(n, func() ([]store.Result, error) { return n.Store.Release(ctx, claims) })
}

// Listen shadows the Listen method of the embedded store, so that a network is not a [store.Notifier].
func (n *network) Listen() {}

// reporting is a network to a store that reports releases, as PostgreSQL does.
type reporting struct{ *network }

func (r reporting) Listen(ctx context.Context, freed func(name string)) error {
	return r.Store.Listen(ctx, freed)
}

const (
	defaultRenew = 10 * time.Second
	trip         = 4 * time.Millisecond
)

// formula returns the expected number of store calls per second for held locks that are spread evenly over the
// processes.
func formula(processes, locks int) float64 {
	each := math.Ceil(float64(locks) / float64(processes))
	return float64(processes) * math.Ceil(each/store.MaxBatch) / defaultRenew.Seconds()
}

// simulate runs processes that hold locks. It returns the store calls per second, the rows written per second, and the
// client's memory per lock in bytes.
func simulate(t *testing.T, processes, locks int) (calls, rows, bytes float64) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Store: memory.New()}
		clients := make([]*mutex.Client, processes)
		for i := range clients {
			clients[i] = client(t, n, mutex.Config{})
		}
		before := heap()
		guards := make([]*mutex.Guard, locks)
		for i := range guards {
			g, err := clients[i%processes].Lock(t.Context(), fmt.Sprint("lock ", i))
			require.NoError(t, err)
			guards[i] = g
			time.Sleep(defaultRenew / time.Duration(locks)) // processes do not start together
		}
		bytes = float64(heap()-before) / float64(locks)
		n.trip.Store(int64(trip))
		time.Sleep(2 * defaultRenew)
		const measured = 10 * defaultRenew
		n.calls.Store(0)
		n.rows.Store(0)
		time.Sleep(measured)
		calls, rows = float64(n.calls.Load())/measured.Seconds(), float64(n.rows.Load())/measured.Seconds()
		n.trip.Store(0)
		for _, g := range guards {
			require.NoError(t, g.Unlock())
		}
	})
	return calls, rows, bytes
}

// crash simulates a process that dies while holding locks, all of which other processes are waiting for. It returns the
// store calls per second during the wait, and how long after the expiry the last lock was acquired.
func crash(t *testing.T, waiting, locks int, reports bool) (calls float64, late time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Store: memory.New()}
		var st store.Store = n
		if reports {
			st = reporting{n}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var taken, ended sync.WaitGroup
		taken.Add(locks)
		for i := range locks {
			_, err := n.Acquire(ctx, store.Claim{Name: fmt.Sprint("lock ", i), Owner: store.NewOwner("crashed"), TTL: 30 * time.Second})
			require.NoError(t, err)
		}
		expiry := time.Now().Add(30 * time.Second)
		n.trip.Store(int64(trip))
		for range waiting {
			c := client(t, st, mutex.Config{})
			for i := range locks {
				ended.Go(func() {
					if g, err := c.Lock(ctx, fmt.Sprint("lock ", i), mutex.WithParent(context.Background())); err == nil {
						taken.Done()
						<-ctx.Done()
						_ = g.Unlock()
					}
				})
			}
		}
		time.Sleep(10 * time.Second)
		n.calls.Store(0)
		time.Sleep(10 * time.Second)
		calls = float64(n.calls.Load()) / 10
		taken.Wait()
		late = time.Since(expiry)
		cancel()
		ended.Wait()
	})
	return calls, late
}

func say(format string, args ...any) {
	if *growth {
		fmt.Printf(format, args...)
	}
}

// TestGrowth compares the simulation with the expected rate of renewals.
func TestGrowth(t *testing.T) {
	sizes, processes := []int{10, 1000}, []int{1, 10}
	if *growth {
		sizes, processes = []int{10, 100, 1000, 10_000, 100_000}, []int{1, 10, 100, 1000}
	}
	picture := plot.Lines{
		Title: "Requests per second for locks that are held", Subtitle: "Simulated with a TTL of 30 s. The dashed line has a request for each lock.",
		X: "locks held by all processes together", Format: chart.Number,
	}
	colors := []string{chart.Green, chart.Blue, chart.Amber, chart.Red}
	say("| locks held | processes | requests per second | formula | rows written per second | memory per lock |\n|---|---|---|---|---|---|\n")
	for i, p := range processes {
		line := plot.Line{Name: processCount(p), Color: colors[i]}
		for _, locks := range sizes {
			if locks < p {
				continue
			}
			calls, rows, bytes := simulate(t, p, locks)
			assert.InEpsilon(t, formula(p, locks), calls, 0.2, "%d locks, %d processes", locks, p)
			memory := "–" // too small to measure
			if locks >= 1000 && locks >= 10*p {
				memory = fmt.Sprintf("%.1f KB", bytes/1000)
			}
			say("| %s | %s | %s | %s | %s | %s |\n", chart.Number(float64(locks)), chart.Number(float64(p)), chart.Number(calls),
				chart.Number(formula(p, locks)), chart.Number(rows), memory)
			line.Points = append(line.Points, [2]float64{float64(locks), calls})
		}
		picture.Lines = append(picture.Lines, line)
	}
	if *pictures == "" {
		return
	}
	first, last := float64(sizes[0]), float64(sizes[len(sizes)-1])
	picture.Lines = append(picture.Lines, plot.Line{
		Name: "one by one", Color: "#7a828e", Dashed: true,
		Points: [][2]float64{{first, first / defaultRenew.Seconds()}, {last, last / defaultRenew.Seconds()}},
	})
	f, err := os.Create(filepath.Join(*pictures, "growth.svg"))
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, picture.Write(f))
}

// TestGrowthOfWaiting measures the load that waiting processes put on the store, and how soon they take over the locks
// of a crashed process.
func TestGrowthOfWaiting(t *testing.T) {
	sizes := [][2]int{{1, 1}, {10, 1}}
	if *growth {
		sizes = [][2]int{{1, 1}, {10, 1}, {100, 1}, {1000, 1}, {1, 10}, {1, 100}, {1, 1000}}
	}
	say("| processes that wait | for how many locks | requests per second, if the store reports no releases | if it reports them | from the expiry until the last lock is taken |\n|---|---|---|---|---|\n")
	for _, size := range sizes {
		calls, late := crash(t, size[0], size[1], false)
		fewer, _ := crash(t, size[0], size[1], true)
		assert.Less(t, late, 100*time.Millisecond)
		assert.Less(t, fewer, calls)
		say("| %s | %s | %s | %s | %s |\n", chart.Number(float64(size[0])), chart.Number(float64(size[1])), chart.Number(calls), chart.Number(fewer),
			chart.Seconds(late.Seconds()))
	}
}

func processCount(n int) string {
	if n == 1 {
		return "1 process"
	}
	return chart.Number(float64(n)) + " processes"
}
