package benchmarks

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/sqlite"
)

const (
	storeVar = "LEASEHOLD_BENCHMARK_STORE" // if set, this binary runs as a competing process

	runFor  = 20 * time.Second
	callers = 10
	work    = 20 * time.Millisecond
)

func TestMain(m *testing.M) {
	if address := os.Getenv(storeVar); address != "" {
		if err := contend(address); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testenv.Reset()
	os.Exit(m.Run())
}

// BenchmarkProcesses runs real processes that compete for one lock for 20 s, with ten callers each and 20 ms of work.
// It reports how many locks were granted per second, and the greatest ratio between the shares of two processes.
func BenchmarkProcesses(b *testing.B) {
	stores := map[string]func(b *testing.B) string{
		"sqlite": func(b *testing.B) string { return filepath.Join(b.TempDir(), "locks.db") },
		"simulated SQL Server": func(b *testing.B) string {
			return simtest.Run(b, mssqlsim.Options{}).DSN()
		},
	}
	if dsn := os.Getenv("LEASEHOLD_MSSQL_DSN"); dsn != "" {
		stores["SQL Server"] = func(*testing.B) string { return dsn }
	}
	for name, address := range stores {
		for _, processes := range []int{1, 2, 8} {
			b.Run(fmt.Sprintf("%s, %d processes", name, processes), func(b *testing.B) {
				address := address(b)
				st, closeStore, err := openStore(address)
				require.NoError(b, err)
				b.Cleanup(closeStore)
				if server, ok := st.(*mssql.Store); ok {
					require.NoError(b, server.EnsureSchema(b.Context()))
				}
				for b.Loop() {
					grants := contenders(b, address, processes)
					sum := 0
					for _, n := range grants {
						sum += n
					}
					b.ReportMetric(float64(sum)/runFor.Seconds(), "locks/s")
					b.ReportMetric(float64(slices.Max(grants))/float64(slices.Min(grants)), "most/least")
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// contenders starts the processes, and returns how many locks each of them got. They start together when all are
// connected.
func contenders(b *testing.B, address string, processes int) []int {
	self, err := os.Executable()
	require.NoError(b, err)
	begin := make([]io.WriteCloser, processes)
	outputs := make([]*bufio.Scanner, processes)
	for i := range processes {
		cmd := exec.CommandContext(b.Context(), self)
		cmd.Env = append(os.Environ(), storeVar+"="+address)
		cmd.Stderr = os.Stderr
		begin[i], err = cmd.StdinPipe()
		require.NoError(b, err)
		out, err := cmd.StdoutPipe()
		require.NoError(b, err)
		outputs[i] = bufio.NewScanner(out)
		require.NoError(b, cmd.Start())
		b.Cleanup(func() { _ = cmd.Wait() })
	}
	for _, out := range outputs {
		require.True(b, out.Scan(), "the process is connected")
	}
	for _, in := range begin {
		require.NoError(b, in.Close())
	}
	grants := make([]int, processes)
	for i, out := range outputs {
		require.True(b, out.Scan())
		grants[i], err = strconv.Atoi(out.Text())
		require.NoError(b, err)
	}
	return grants
}

func openStore(address string) (store.Store, func(), error) {
	if !strings.HasPrefix(address, "sqlserver:") {
		st, err := sqlite.Open(address)
		if err != nil {
			return nil, nil, err
		}
		return st, func() { _ = st.Close() }, nil
	}
	st, err := mssql.Open(address, mssql.Config{Schema: "leasehold", Table: "Benchmark"})
	if err != nil {
		return nil, nil, err
	}
	return st, func() { _ = st.Close() }, nil
}

// contend runs one of the processes. It prints a line when it is connected, waits for EOF on standard input, and prints
// how many locks it got.
func contend(address string) error {
	st, closeStore, err := openStore(address)
	if err != nil {
		return err
	}
	defer closeStore()
	locks, err := mutex.New(st, mutex.Config{})
	if err != nil {
		return err
	}
	err = locks.Do(context.Background(), fmt.Sprint("warm-up ", os.Getpid()), func(context.Context) error { return nil })
	if err != nil {
		return err
	}
	fmt.Println("ready")
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), runFor)
	defer cancel()
	var grants atomic.Int64
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				g, err := locks.Lock(ctx, "job")
				if err != nil {
					continue // the time is over
				}
				time.Sleep(work)
				grants.Add(1)
				if err := g.Unlock(); err != nil {
					fmt.Fprintln(os.Stderr, err)
				}
			}
		})
	}
	all.Wait()
	fmt.Println(grants.Load())
	return locks.Close(context.Background())
}
