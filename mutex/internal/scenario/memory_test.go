package scenario_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// heapInUse returns the size of the reachable objects.
func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// bytesPerHeldLock returns how much of the heap one held lock keeps, with its row in the store.
func bytesPerHeldLock(tb testing.TB) int64 {
	procs := runtime.GOMAXPROCS(1) // each further thread would add the runtime's caches to the heap
	defer runtime.GOMAXPROCS(procs)

	locks, err := mutex.New(memory.New(), mutex.Config{
		TTL:      time.Hour,
		Instance: "web:1", // the length of the default depends on the machine
		Logger:   slog.New(slog.DiscardHandler),
	})
	require.NoError(tb, err)
	guards := make([]*mutex.Guard, 2000)
	before := heapInUse()
	for i := range guards {
		guards[i], err = locks.Lock(tb.Context(), strconv.Itoa(i))
		require.NoError(tb, err)
	}

	// The runtime may keep a stopped timer until it is due, and the timer of a request's deadline keeps that request
	// reachable. This adds up to 250 bytes for each lock, by chance, so wait until those deadlines have passed.
	time.Sleep(limits.MaxCall + time.Second)
	each := (heapInUse() - before) / int64(len(guards))

	for _, g := range guards {
		require.NoError(tb, g.Unlock())
	}
	require.NoError(tb, locks.Close(tb.Context()))
	return each
}

// The limit is almost half above the 4,700 bytes that BenchmarkHeldLockMemory reports, so that neither a new field nor a
// new release of Go fails the test.
func TestHeldLockNeedsLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Less(t, bytesPerHeldLock(t), int64(7000))
	})
}

// BenchmarkHeldLockMemory reports the memory of a held lock. Its duration means nothing, because it mostly waits.
func BenchmarkHeldLockMemory(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(float64(bytesPerHeldLock(b)), "B/lock")
	}
	b.ReportMetric(0, "ns/op")
}

// lockingFreeName returns a function that locks and unlocks a name that nobody else wants.
func lockingFreeName(tb testing.TB) func() {
	locks, err := mutex.New(memory.New(), mutex.Config{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(tb, err)
	request, cancel := context.WithTimeout(tb.Context(), time.Hour)
	tb.Cleanup(func() {
		cancel()
		require.NoError(tb, locks.Close(context.WithoutCancel(request)))
	})

	return func() {
		g, err := locks.Lock(request, "order")
		require.NoError(tb, err)
		require.NoError(tb, g.Unlock())
	}
}

// The limit is almost half above the 94 allocations that BenchmarkFreeName reports.
func TestFreeNameNeedsFewAllocations(t *testing.T) {
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector adds allocations")
	}
	assert.Less(t, testing.AllocsPerRun(1000, lockingFreeName(t)), 140.0)
}

// BenchmarkFreeName reports the allocations of a Lock and its Unlock.
func BenchmarkFreeName(b *testing.B) {
	lockAndUnlock := lockingFreeName(b)
	b.ReportAllocs()
	for b.Loop() {
		lockAndUnlock()
	}
}

// BenchmarkHandlersInMemory measures the client alone: 256 handlers, each with its own name.
func BenchmarkHandlersInMemory(b *testing.B) {
	locks, err := mutex.New(memory.New(), mutex.Config{})
	require.NoError(b, err)
	var handlers atomic.Int64
	b.ReportAllocs()
	b.SetParallelism(256 / runtime.GOMAXPROCS(0))
	b.RunParallel(func(pb *testing.PB) {
		request, cancel := context.WithCancel(b.Context())
		defer cancel()
		for name := fmt.Sprint(handlers.Add(1)); pb.Next(); {
			if err := locks.Do(request, name, func(context.Context) error { return nil }); err != nil {
				b.Error(err)
			}
		}
	})
}
