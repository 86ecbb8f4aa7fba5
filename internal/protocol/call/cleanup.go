package call

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// MaxCleanUps is the number of calls for cleanups that run at the same time. It is small enough to leave connections for
// Unlock, and greater than one so that a dead connection does not stop all cleanups.
const MaxCleanUps = 4

// CleanUp is like [Calls.Release], for rows that protect no work. Cleanups that have to wait are combined into one call,
// so thousands of them take only a few round trips. Two concurrent cleanups must not have the same claim.
func (c *Calls) CleanUp(
	ctx context.Context, timeout time.Duration, claims []store.Claim, late func([]store.Result, error),
) ([]store.Result, error) {
	if ctx.Err() != nil {
		return nil, notSent("release", ContextError(ctx))
	}

	u := &cleanUp{
		claims:   claims,
		deadline: time.Now().Add(timeout),
		late:     late,
		results:  make(chan releaseResult),
		left:     make(chan struct{}),
	}
	defer close(u.left)

	needsSender := c.toClean.add(u)
	if needsSender {
		go c.sendCleanUps()
	}

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	why := error(timeoutError(timeout))
	select {
	case r := <-u.results:
		return r.results, r.err
	case <-timer.C:
	case <-ctx.Done():
		why = ContextError(ctx)
	}

	wasQueued := c.toClean.remove(u)
	if wasQueued {
		return nil, notSent("release", fmt.Errorf("%w: %w", errTooManyHung, why))
	}
	return nil, outcomeUnknown("release", hungError{why})
}

// cleanUp is one call of CleanUp.
type cleanUp struct {
	claims   []store.Claim
	deadline time.Time
	late     func([]store.Result, error)
	results  chan releaseResult // unbuffered, so that a result is either received in time or late, but never both
	left     chan struct{}      // closed when CleanUp returns
	waiting  *list.Element      // nil once a sender has taken it; guarded by cleanUpQueue.mu
}

type releaseResult struct {
	results []store.Result
	err     error
}

// sendCleanUps makes calls until no cleanup is waiting. Each call may last until the latest deadline of its cleanups.
func (c *Calls) sendCleanUps() {
	for {
		taken, claims, deadline := c.toClean.take()
		if len(taken) == 0 {
			return
		}

		returned := make(chan struct{})
		late := func(results []store.Result, err error) {
			<-returned // the cleanups must hear that the call is hung before they get its result
			distribute(taken, results, err)
		}

		batch := newBatch("release", &c.cleanups, claims, c.starter.StartRelease)
		results, err := batch.wait(context.Background(), time.Until(deadline), late)
		distribute(taken, results, err)
		close(returned)
	}
}

// distribute gives each cleanup its part of the results.
func distribute(taken []*cleanUp, results []store.Result, err error) {
	for _, u := range taken {
		r := releaseResult{err: err}
		if err == nil {
			r.results = results[:len(u.claims)]
			results = results[len(u.claims):]
		}

		select {
		case u.results <- r:
		case <-u.left:
			if u.late != nil && !errors.Is(err, ErrHung) {
				u.late(r.results, r.err)
			}
		}
	}
}

// cleanUpQueue holds the cleanups that have not been sent yet. The zero value is ready to use.
type cleanUpQueue struct {
	mu      sync.Mutex
	waiting list.List // of *cleanUp, in order of arrival
	senders int       // goroutines that run sendCleanUps
}

// add queues a cleanup, and reports whether the caller must start another sender.
func (q *cleanUpQueue) add(u *cleanUp) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	u.waiting = q.waiting.PushBack(u)
	if q.senders == MaxCleanUps {
		return false
	}
	q.senders++
	return true
}

// remove takes a cleanup out of the queue, and reports whether it was still waiting there.
func (q *cleanUpQueue) remove(u *cleanUp) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if u.waiting != nil {
		q.waiting.Remove(u.waiting)
	}
	return u.waiting != nil
}

// take returns the cleanups for one call, their claims, and their latest deadline. If it returns no cleanups, the sender
// must exit.
func (q *cleanUpQueue) take() (taken []*cleanUp, claims []store.Claim, deadline time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for q.waiting.Len() > 0 {
		u := q.waiting.Front().Value.(*cleanUp)
		if len(taken) > 0 && len(claims)+len(u.claims) > store.MaxBatch {
			break
		}

		q.waiting.Remove(u.waiting)
		u.waiting = nil
		taken = append(taken, u)
		claims = append(claims, u.claims...)
		if u.deadline.After(deadline) {
			deadline = u.deadline
		}
	}

	if len(taken) == 0 {
		q.senders--
	}
	return taken, claims, deadline
}
