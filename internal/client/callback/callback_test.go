package callback

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQueue(t *testing.T) {
	bubble := func(name string, f func(t *testing.T)) {
		t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
	}
	bubble("functions run in order and one at a time, and Add does not wait", func(t *testing.T) {
		var q Queue
		var got []int
		for i := range 100 {
			q.Add(func() { time.Sleep(time.Second); got = append(got, i) })
		}
		require.NoError(t, q.Wait(t.Context()))
		require.Len(t, got, 100)
		require.IsIncreasing(t, got)
		synctest.Wait() // the bubble can end, because no goroutine is left
	})
	bubble("a panic, or the end of the goroutine, affects only one function", func(t *testing.T) {
		var panics, calls int
		q := Queue{Panicked: func(v any, stack []byte) {
			require.NotEmpty(t, stack)
			panics++
			panic(v)
		}}
		for _, f := range []func(){func() { panic("bug") }, runtime.Goexit, func() {}} {
			q.Add(f)
			q.Add(func() { calls++ })
		}
		require.NoError(t, q.Wait(t.Context()))
		require.Equal(t, 3, calls)
		require.Equal(t, 1, panics)
	})
	bubble("Wait returns when its context ends", func(t *testing.T) {
		var q Queue
		free := make(chan struct{})
		q.Add(func() { <-free })
		q.Add(func() {})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, q.Wait(ctx), context.DeadlineExceeded)
		close(free)
	})
}
