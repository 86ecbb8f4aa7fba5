package clock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimestampsOfTheMachineShareOneClock(t *testing.T) {
	a, b := Of(Stamp(nil, Read())), Of(Stamp(nil, Read()))
	require.Same(t, a, b)

	// Its timer must not enter a bubble, or the stop outside would end the process.
	var stop func()
	synctest.Test(t, func(*testing.T) { stop = a.Watch(time.Second, func() {}) })
	b.Watch(time.Millisecond, func() {})()
	stop()
}

func TestIdleWatchersCostOneReadingAnInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var readings atomic.Int64
		c := New(func() Instant {
			readings.Add(1)
			return Read()
		})
		for range 20_000 {
			defer c.Watch(time.Minute, func() {})()
		}
		c.Watch(time.Millisecond, func() {})() // the short interval leaves with its watcher
		time.Sleep(2 * time.Second)
		require.LessOrEqual(t, readings.Load(), int64(2+2*time.Second/maxWatch))
	})
}

func TestAWatcherThatBlocksDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept, told atomic.Int64
		c := New(func() Instant {
			now := Read()
			now.Suspended = time.Duration(slept.Load())
			return now
		})
		for range 2 {
			defer c.Watch(time.Minute, func() {
				told.Add(1)
				<-t.Context().Done()
			})()
		}
		slept.Store(int64(time.Hour))
		synctest.Sleep(maxWatch)
		require.EqualValues(t, 2, told.Load())
	})
}
