package mutex

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// A start with [WithReopenOnCrash] reads the history while it holds its job's name, and those reads are not batched. If
// thousands of starts queued for them under their names, the wait would count toward [WithMaxHold], and other instances would
// take it for unknown work. So a start waits for a turn before it locks the name, and ends that turn after its first read.
// The reads still take turns among themselves, because a start that waits in line for a holder has no turn here.
const (
	maxTurns    = 16                     // enough to keep the reads busy, while a start waits for only a few of them
	maxTurnLock = 500 * time.Millisecond // ends the turn of a start that is still waiting for its name or for readers
)

// awaitTurn queues if this attempt needs a turn, and sets s.endTurn even if it fails. It returns an error if the call was
// canceled, or if another instance has taken the tick meanwhile.
func (s *tickStart) awaitTurn(ctx context.Context, o options, inLineUntil time.Time) error {
	s.endTurn = func() {}
	readsHistory := o.reopenOnCrash && !s.repeat
	if !readsHistory || !inLineUntil.IsZero() {
		return nil
	}

	turns := s.client.turns
	mustWait := len(turns) == maxTurns
	arrived := time.Now()
	select {
	case turns <- struct{}{}:
		s.endTurn = sync.OnceFunc(func() { <-turns })
	case <-ctx.Done():
	case <-cmp.Or(o.parent, ctx).Done():
	case <-s.client.closing:
	}
	s.began = s.began.Add(time.Since(arrived)) // the queue must not use up the wait for a holder, or for the database

	if err := s.sleep(ctx, o, 0); err != nil || !mustWait {
		return err
	}
	return s.checkTick(ctx, o)
}
