package mutex

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
)

func TestGuardLeavesNothing(t *testing.T) {
	endings := map[string]func(r *guardRig, cancel func()){
		"unlocked":              func(r *guardRig, _ func()) { _ = r.g.Unlock() },
		"unlocked with context": func(r *guardRig, _ func()) { _ = r.g.UnlockContext(context.Background()) },
		"lost":                  func(r *guardRig, _ func()) { r.Lose(Gone, nil) },
		"lost and unlocked": func(r *guardRig, _ func()) {
			r.Lose(Gone, nil)
			_ = r.g.Unlock()
		},
		"parent ended, unlocked": func(r *guardRig, cancel func()) {
			cancel()
			_ = r.g.Unlock()
		},
		"closed, unlocked": func(r *guardRig, _ func()) {
			r.Close()
			_ = r.g.Unlock()
		},
	}
	for name, end := range endings {
		bubble(t, name, func(t *testing.T) { // the bubble fails if a goroutine is left
			parent, cancel := context.WithCancel(context.Background())
			defer cancel()
			var readings atomic.Int64
			r := newGuardRig(t, parent, func(s *guardSetup) {
				read := s.clock
				s.clock = func() clock.Instant { readings.Add(1); return read() }
				s.options = []Option{WithMaxHold(30 * time.Minute)}
			})
			end(r, cancel)
			r.wg.Wait()
			time.Sleep(time.Minute) // the clocks are no longer compared
			before := readings.Load()
			time.Sleep(24 * time.Hour)
			cancel()
			synctest.Wait()
			require.Equal(t, before, readings.Load(), "no timer is left, and no function registered with the parent")
		})
	}
}
