package memory

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/database/batch"
	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

type starterField = call.StarterField

// newStarter batches the acquisitions of one client in the same way as the SQL stores do, so that tests with this store
// run the same client code as production. Each client has a queue of its own, because clients may be in different
// synctest bubbles.
func (s *Store) newStarter() call.Starter {
	grants := &batch.Queue[store.Claim, store.Result]{Op: "acquire", Slots: 1, Send: s.acquireAll}
	return batch.NewStarter(s, func(c *call.Acquisition) { s.startAcquire(c, grants) }, s.startRelease)
}

func (s *Store) startAcquire(c *call.Acquisition, grants *batch.Queue[store.Claim, store.Result]) {
	if s.hasFences() { // to lift a fence, Acquire calls a method of the user's transaction, which may block
		call.RunAcquire(c, s)
		return
	}
	grants.Start(c, c.Claims[0], func(r store.Result, err error) { batch.EndAcquire(c, r, err) })
}

// startRelease never has to wait, so it ends the call on its caller's goroutine.
func (s *Store) startRelease(c *call.Batch) {
	s.mu.Lock()
	r := s.release(c.Claims[0], s.now())
	s.mu.Unlock()
	batch.EndRelease(c, r, nil)
}

func (s *Store) hasFences() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.fences) > 0
}

// acquireAll takes the place of a batched statement.
func (s *Store) acquireAll(ctx context.Context, take func() []store.Claim) ([]store.Result, error) {
	if err := checkContext(ctx, "acquire"); err != nil {
		return nil, err
	}
	claims := take()
	results := make([]store.Result, len(claims))
	for i, c := range claims {
		results[i].Lease, results[i].Err = s.acquire(c)
	}
	return results, nil
}
