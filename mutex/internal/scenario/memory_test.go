package scenario_test

import (
	"context"
	"errors"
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

func TestHeldLockNeedsLittleMemory(t *testing.T) {
	procs := runtime.GOMAXPROCS(1) // each further thread would add the runtime's caches to the heap
	defer runtime.GOMAXPROCS(procs)

	synctest.Test(t, func(t *testing.T) {
		locks, err := mutex.New(memory.New(), mutex.Config{
			TTL:      time.Hour,
			Instance: "web:1", // the length of the default depends on the machine
			Logger:   slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		guards := make([]*mutex.Guard, 2000)
		before := heapInUse()
		for i := range guards {
			guards[i], err = locks.Lock(t.Context(), strconv.Itoa(i))
			require.NoError(t, err)
		}

		// The runtime may keep a stopped timer until it is due, and the timer of a request's deadline keeps that request
		// reachable. This adds up to 250 bytes for each lock, by chance, so wait until those deadlines have passed.
		synctest.Sleep(time.Minute)

		each := (heapInUse() - before) / int64(len(guards))
		t.Logf("%d bytes for each lock, with its row", each)
		assert.Less(t, each, int64(4850))

		for _, g := range guards {
			require.NoError(t, g.Unlock())
		}
		require.NoError(t, locks.Close(t.Context()))
	})
}

func TestFreeNameNeedsFewAllocations(t *testing.T) {
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector adds allocations")
	}
	locks, err := mutex.New(memory.New(), mutex.Config{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	request, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	allocations := testing.AllocsPerRun(1000, func() {
		g, lockErr := locks.Lock(request, "order")
		err = errors.Join(err, lockErr, g.Unlock())
	})
	require.NoError(t, err)
	t.Logf("%v allocations for a Lock and its Unlock", allocations)
	assert.LessOrEqual(t, allocations, 94.0)
	require.NoError(t, locks.Close(t.Context()))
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
