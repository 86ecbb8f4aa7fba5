// Package sweep schedules the background deletion of expired rows.
//
// An expired row is normally replaced when its name is acquired again. But a name such as "order/1234" may never be
// used again, so the row of a crashed holder would stay forever. A store therefore calls [Sweeper.Start] after each
// Acquire, and an idle store does no work.
package sweep

import (
	"context"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// The limits that apply to the sweeps of every store.
const (
	// Every is the minimum time between the starts of two sweeps.
	Every = 30 * time.Second

	// Rows is the maximum number of rows that one step deletes. It is greater than the number of rows that one
	// statement can insert, so that a sweep catches up.
	Rows = 2 * store.MaxBatch
)

// Sweeper runs at most one sweep at a time, and starts at most one per [Every]. The zero value is ready to use.
type Sweeper struct {
	mu      sync.Mutex
	next    time.Time
	running bool
	cancel  context.CancelFunc // cancels the latest sweep; nil before the first one
	stopped bool
	pauses  int
	wait    sync.WaitGroup
}

// Start begins a sweep on a new goroutine if one is due. The sweep calls deleteSome until that reports that no expired
// rows are left. The context of each call is canceled after [limits.MaxCall], or by Stop.
func (s *Sweeper) Start(deleteSome func(context.Context) (more bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	allowed := !s.stopped && s.pauses <= 0
	due := !s.running && !now.Before(s.next)
	if !allowed || !due {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.next = now.Add(Every)
	s.running = true
	s.cancel = cancel

	s.wait.Go(func() {
		defer cancel()

		more := true
		for more && ctx.Err() == nil {
			step, stop := context.WithTimeout(ctx, limits.MaxCall)
			more = deleteSome(step)
			stop()
		}

		s.mu.Lock()
		defer s.mu.Unlock()

		s.running = false
	})
}

// Pause keeps sweeps from starting until resume is called. Pauses may overlap.
func (s *Sweeper) Pause() (resume func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pauses++

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pauses--
	}
}

// Stop cancels a running sweep and prevents further ones.
func (s *Sweeper) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	if s.cancel != nil {
		s.cancel()
	}
}

// Wait waits until no sweep is running. Call it after Stop.
func (s *Sweeper) Wait() { s.wait.Wait() }
