package mutex

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
)

// tickTurns is the queue of the starts with [WithReopenOnCrash]. Each of them reads the history while it holds its job's
// name, and those reads are not batched. So a start queues before it locks the name. If it waited under the name instead, the
// wait would count toward [WithMaxHold], and other instances would take it for unknown work. The reads still take turns
// among themselves, because a start that waits for a holder, or that has a minimum hold, reads without queuing here.
type tickTurns struct {
	taken  chan struct{} // holds a value for each start whose turn it is
	served atomic.Int64  // counts the turns that have ended without an outage
}

// maxTurns lets the other requests of a start share batches, while its wait for the history stays far below a timeout.
const maxTurns = 64

var errNoTurn = &UnavailableError{Op: "acquire", Err: errors.New("the starts of other jobs cannot reach the database")}

// attemptInTurn is [tickStart.attempt], but first queues if the attempt is going to read the history.
func (s *tickStart) attemptInTurn(ctx context.Context, o options, w *tickWait) (r result) {
	readsHistory := o.reopenOnCrash && !s.repeat
	waitsForHolder := !w.inLineUntil.IsZero() // that can take hours, so it must not occupy a turn
	if !readsHistory || waitsForHolder {
		return s.attempt(ctx, o, w.inLineUntil)
	}

	arrived := time.Now()
	if err := s.awaitTurn(ctx, o); err != nil {
		return s.refuse(ctx, err)
	}
	w.queued += time.Since(arrived)

	var once sync.Once
	s.endTurn = func(err error) {
		once.Do(func() {
			if !errors.Is(err, ErrUnavailable) {
				s.client.turns.served.Add(1)
			}
			<-s.client.turns.taken
		})
	}
	defer func() { s.endTurn(r.err) }()
	return s.attempt(ctx, o, w.inLineUntil)
}

// awaitTurn waits for as long as other starts are served. If none is, it reports an outage. Otherwise, while the database
// hangs, each start would have to wait for the timeouts of all starts before it.
func (s *tickStart) awaitTurn(ctx context.Context, o options) error {
	turns := &s.client.turns
	for {
		served := turns.served.Load()
		select {
		case turns.taken <- struct{}{}:
			return nil
		case <-time.After(limits.MaxCall):
		case <-ctx.Done():
		case <-cmp.Or(o.parent, ctx).Done():
		case <-s.client.closing:
		}

		if err := s.sleep(ctx, o, 0); err != nil {
			return err
		}
		if turns.served.Load() == served {
			return errNoTurn
		}
	}
}
