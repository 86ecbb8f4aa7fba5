package scenario_test

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// server is a store with a limited capacity. It works on one call at a time, in the order of their arrival, so renewals
// and releases queue behind acquisitions. A call that was sent is executed even if its caller has left.
type server struct {
	mem *memory.Store

	mu    sync.Mutex
	cost  time.Duration // the time to execute one call
	delay time.Duration // the network's round-trip time
	free  time.Time     // when it has executed all calls so far

	acquires atomic.Int64
}

func (s *server) set(cost, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cost, s.delay = cost, delay
}

// pause makes the server do nothing for a while.
func (s *server) pause(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = time.Now().Add(d)
}

// execute waits for the end of a call, and returns the context to execute it with.
func (s *server) execute() context.Context {
	s.mu.Lock()
	if now := time.Now(); s.free.Before(now) {
		s.free = now
	}
	s.free = s.free.Add(s.cost)
	respondAt := s.free.Add(s.delay)
	s.mu.Unlock()
	time.Sleep(time.Until(respondAt))
	return context.Background()
}

func (s *server) Queues() bool { return true }

func (s *server) Acquire(_ context.Context, c store.Claim) (store.Lease, error) {
	s.acquires.Add(1)
	return s.mem.Acquire(s.execute(), c)
}

func (s *server) Renew(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.mem.Renew(s.execute(), claims)
}

func (s *server) Release(_ context.Context, claims []store.Claim) ([]store.Result, error) {
	return s.mem.Release(s.execute(), claims)
}

func (s *server) Survey(_ context.Context, names []string) (store.Survey, error) {
	return s.mem.Survey(s.execute(), names)
}

// pooled is a server with a few connections for acquisitions. A call that waits for one ends with its context.
type pooled struct {
	*server
	connections chan struct{}
}

func (p pooled) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	select {
	case p.connections <- struct{}{}:
		defer func() { <-p.connections }()
		return p.server.Acquire(ctx, c)
	case <-ctx.Done():
		return store.Lease{}, downError(ctx.Err())
	}
}

// replicated is a server with a replica that is behind by lag.
type replicated struct {
	*server
	lag time.Duration
}

func (replicated) Replicas() int { return 1 }

func (r replicated) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	shown := make([]time.Time, len(leases))
	for i, l := range leases {
		if row, err := r.mem.Get(ctx, l.Name); err == nil && row.Owner == l.Owner && time.Since(row.Renewed) >= r.lag {
			shown[i] = row.Expires
		}
	}
	return shown, nil
}
