package scenario_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestSetsAreFair contains the fairness tests that need the whole client. Package queue checks the bounds for plain
// sets on a healthy store.
func TestSetsAreFair(t *testing.T) {
	t.Run("hanging calls, lost responses, wrong surveys", countedUnderFaults)
	t.Run("readers and writers", readersAndWriters)
	t.Run("LockAll does not deadlock", severalAtOnce)
}

func tenants(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("tenant ", i))
	}
	return names
}

// inUse returns how many locks were held on average.
func inUse(grants []grant, duration time.Duration) (locks float64) {
	for _, g := range grants {
		locks += ratio(min(g.to, duration)-g.from, duration)
	}
	return locks
}

func countedUnderFaults(t *testing.T) {
	for _, slots := range []int{3, 18} {
		duration := 20 * time.Second
		grants := simulate(t, duration, func(w *world) {
			w.loop(0, w.client(&wire{foreign: true}), time.Second) // it knows only the first slot
			for i := range 3 {
				c := w.client(&wire{hangs: 0.01, loses: 0.01, lies: 0.5})
				for range slots {
					w.loopOn(i+1, c.Counted("job", slots).Lock, between(0, 2*time.Second))
				}
			}
		})
		used := inUse(grants, duration) / float64(slots)
		assert.Greater(t, used, 0.3)
	}
}

func readersAndWriters(t *testing.T) {
	for _, writers := range []int{1, 2} {
		var inside sync.RWMutex
		var waits []time.Duration
		var reads atomic.Int64
		simulate(t, 20*time.Second, func(w *world) {
			for i := range 8 + writers {
				catalog := w.client(&wire{}).RWLock("catalog", 8)
				w.repeat(func(ctx context.Context) error {
					if i < 8 {
						return catalog.Read(ctx, func(context.Context) error {
							if assert.True(t, inside.TryRLock(), "a reader beside a writer") {
								defer inside.RUnlock()
							}
							reads.Add(1)
							time.Sleep(between(500*time.Millisecond, 1200*time.Millisecond)())
							return nil
						})
					}
					time.Sleep(3 * time.Second)
					asked := time.Now()
					return catalog.Write(ctx, func(context.Context) error {
						if assert.True(t, inside.TryLock(), "a writer is not alone") {
							defer inside.Unlock()
						}
						waits = append(waits, time.Since(asked))
						time.Sleep(100 * time.Millisecond)
						return nil
					})
				})
			}
		})
		slices.Sort(waits)
		require.GreaterOrEqual(t, len(waits), 2*writers)
		assert.Less(t, slices.Max(waits), time.Duration(writers)*4*time.Second)
		assert.Greater(t, reads.Load(), int64(50))
	}
}

func severalAtOnce(t *testing.T) {
	duration := 30 * time.Second
	var done atomic.Int64
	simulate(t, duration, func(w *world) {
		for i := range 10 {
			c, names := w.client(&wire{}), tenants(6)
			w.repeat(func(ctx context.Context) error {
				rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				asked := time.Now()
				all, err := c.LockAll(ctx, names[:2+rand.N(2)])
				if err != nil {
					return err
				}
				var working sync.WaitGroup
				for _, g := range all {
					working.Go(func() { w.work(i, g, asked, time.Second) })
				}
				working.Wait()
				done.Add(1)
				return nil
			})
		}
	})
	assert.Greater(t, float64(done.Load()), duration.Seconds()*2/3)
}
