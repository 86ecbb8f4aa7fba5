package benchmarks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mysqltest"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

// loneCalls returns the calls of a process that has one caller, by name. Each has run a few times, so its connections
// are open and its statements are prepared.
func loneCalls(tb testing.TB, m metered) map[string]func() error {
	ctx, st, db := context.Background(), m.store(tb), m.db(tb)
	locks := client(tb, st, mutex.Config{})
	newName := func() string { return fmt.Sprint("order/", 1_000_000+requests.Add(1)) }
	held := store.Claim{Name: newName(), Owner: store.NewOwner("bench"), TTL: time.Hour}
	_, err := st.Acquire(ctx, held)
	require.NoError(tb, err)
	prepare := func(statement string) func(name string) error {
		prepared, err := db.PrepareContext(ctx, statement) //nolint:sqlclosecheck // it is closed with its pool
		require.NoError(tb, err)
		return func(name string) error {
			_, err := prepared.ExecContext(ctx, name)
			return err
		}
	}
	doTx := func(statement string) func() error {
		return func() error {
			return locks.DoTx(ctx, db, newName(), func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, statement)
				return err
			})
		}
	}
	insert, remove, lock := prepare(m.insert), prepare(m.remove), lockingOn(locks)
	calls := map[string]func() error{
		"bare": func() error {
			name := newName()
			return errors.Join(insert(name), remove(name))
		},
		"lock": func() error { return lock(newName()) },
		"refusal": func() error {
			if _, err := locks.TryLock(ctx, held.Name); !errors.Is(err, mutex.ErrHeld) {
				return fmt.Errorf("not refused: %w", err)
			}
			return nil
		},
		"renewal": func() error {
			results, err := st.Renew(ctx, []store.Claim{held})
			if err != nil {
				return err
			}
			return results[0].Err
		},
		"DoTx":         doTx("UPDATE account SET n = n + 1 WHERE id = 1"),
		"reading DoTx": doTx("SELECT n FROM account WHERE id = 1"),
	}
	for _, call := range calls {
		repeat(tb, 6, call)
	}
	return calls
}

func repeat(tb testing.TB, n int, call func() error) {
	for range n {
		require.NoError(tb, call())
	}
}

func TestRoundTrips(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for _, kind := range meteredServers {
		t.Run(kind.name, func(t *testing.T) {
			m := kind.start(t).behindProxy(t)
			want := map[string]int{"bare": 2, "lock": 2, "refusal": 1, "renewal": 1, "DoTx": 8, "reading DoTx": 8}
			switch {
			case kind.name == "postgres":
				want["DoTx"], want["reading DoTx"] = 6, 7
			case kind.name == "mysql" && !mysqltest.MariaDB():
				want["DoTx"], want["reading DoTx"] = 10, 10
			}
			for name, call := range loneCalls(t, m) {
				// A sweep, or a ping on a busy machine, can only add round trips, so the minimum is the call's own.
				counts := make([]float64, 10)
				for i := range counts {
					counts[i] = m.count(func() { repeat(t, 1, call) })["round-trips"]
				}
				assert.Equal(t, want[name], int(slices.Min(counts)), name)
			}
		})
	}
}

// BenchmarkCost measures what the calls of a lone caller cost the server: round trips, statements, commits of
// transactions that write, and bytes of log. It also compares their latency and the server's CPU time with those of a
// bare, prepared INSERT and DELETE. Run it with -benchtime 500x.
func BenchmarkCost(b *testing.B) {
	for _, kind := range meteredServers {
		b.Run(kind.name, func(b *testing.B) {
			m := kind.start(b)
			remote := m.behindProxy(b) // only for the counts, because it would distort the times
			direct, proxied := loneCalls(b, m), loneCalls(b, remote)
			for _, name := range []string{"bare", "lock", "refusal", "renewal", "DoTx"} {
				b.Run(name, func(b *testing.B) {
					loop(b, direct[name])
					for unit, count := range remote.count(func() { repeat(b, b.N, proxied[name]) }) {
						b.ReportMetric(count/float64(b.N), unit+"/op")
					}
					compareWithBare(b, m, direct[name], direct["bare"])
				})
			}
		})
	}
}

// compareWithBare reports the median ratios of several rounds. The two calls alternate, so that a change in the
// machine's speed affects both.
func compareWithBare(b *testing.B, m metered, call, bare func() error) {
	const rounds = 5
	measure := func(call func() error) (took, cpu time.Duration) {
		cpu = m.cpu(func() {
			began := time.Now()
			repeat(b, max(1, b.N/rounds), call)
			took = time.Since(began)
		})
		return took, cpu
	}
	ratios := map[string][]float64{}
	for range rounds {
		took, cpu := measure(call)
		bareTook, bareCPU := measure(bare)
		ratios["x-bare-time"] = append(ratios["x-bare-time"], float64(took)/float64(bareTook))
		if bareCPU > 0 {
			ratios["x-bare-server-CPU"] = append(ratios["x-bare-server-CPU"], float64(cpu)/float64(bareCPU))
		}
	}
	for unit, all := range ratios {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}

// BenchmarkContendedName measures the load on the server while several processes take turns with one name, and each
// holds it for 50 ms. One iteration lasts 5 s. Run it with -benchtime 1x.
func BenchmarkContendedName(b *testing.B) {
	for _, kind := range meteredServers {
		b.Run(kind.name, func(b *testing.B) {
			m := kind.start(b).behindProxy(b)
			for _, processes := range []int{2, 20} {
				b.Run(fmt.Sprint(processes, " processes"), func(b *testing.B) {
					clients := make([]*mutex.Client, processes)
					for i := range clients {
						clients[i] = client(b, m.store(b), mutex.Config{})
					}
					takeTurns(b, clients, time.Second) // opens the connections
					var locks float64
					length := time.Duration(b.N) * 5 * time.Second
					counts := m.count(func() { locks = takeTurns(b, clients, length) })
					figures := map[string]float64{"locks/s": locks / length.Seconds(), "round-trips/s": counts["round-trips"] / length.Seconds()}
					for unit, count := range counts {
						figures[unit+"/lock"] = count / locks
					}
					report(b, figures)
				})
			}
		})
	}
}

// takeTurns lets each client lock the same name in a loop, and returns the number of grants.
func takeTurns(b *testing.B, clients []*mutex.Client, length time.Duration) float64 {
	ctx, cancel := context.WithTimeout(b.Context(), length)
	defer cancel()
	var grants atomic.Int64
	var all sync.WaitGroup
	for _, locks := range clients {
		all.Go(func() {
			for {
				g, err := locks.Lock(ctx, "contended")
				if err != nil {
					assert.ErrorIs(b, err, context.DeadlineExceeded)
					return
				}
				grants.Add(1)
				time.Sleep(50 * time.Millisecond)
				assert.NoError(b, g.Unlock())
			}
		})
	}
	all.Wait()
	return float64(grants.Load())
}
