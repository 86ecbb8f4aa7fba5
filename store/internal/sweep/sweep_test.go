package sweep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

func TestSweeper(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s Sweeper
		sweeps := 0
		sweep := func(context.Context) { sweeps++ }
		start := func(f func(context.Context)) int {
			s.Start(func(ctx context.Context) bool { f(ctx); return false })
			synctest.Wait()
			return sweeps
		}
		assert.Equal(t, 1, start(sweep))
		time.Sleep(Every - time.Nanosecond)
		assert.Equal(t, 1, start(sweep), "the last one was less than 30 seconds ago")
		time.Sleep(time.Nanosecond)
		assert.Equal(t, 2, start(sweep))

		time.Sleep(Every)
		hang := make(chan struct{})
		start(func(ctx context.Context) {
			<-ctx.Done() // at the timeout
			<-hang
		})
		time.Sleep(Every)
		assert.Equal(t, 2, start(sweep), "another one is still running")
		close(hang)
		synctest.Wait()
		assert.Equal(t, 3, start(sweep))

		time.Sleep(Every)
		start(func(ctx context.Context) { <-ctx.Done() })
		began := time.Now()
		s.Stop()
		s.Wait()
		assert.Zero(t, time.Since(began), "Stop ends a running sweep")
		time.Sleep(Every)
		assert.Equal(t, 3, start(sweep), "Stop prevents later sweeps")
	})
}

func TestSweepGoesOnWhileRowsAreLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s Sweeper
		steps := 0
		s.Start(func(ctx context.Context) bool {
			time.Sleep(limits.MaxCall - 1)
			assert.NoError(t, ctx.Err(), "each step has its own timeout")
			if steps++; steps == 5 {
				s.Stop()
			}
			return true
		})
		s.Wait()
		assert.Equal(t, 5, steps)
	})
}
