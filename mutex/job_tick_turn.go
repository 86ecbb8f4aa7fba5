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
// Operator.Records still limits the concurrent reads, because a start that waits in line for a holder has no turn.
const (
	maxTurns    = 32          // more turns hide slow commits, but a start then waits for more reads under its name
	maxTurnLock = time.Second // ends the turn of a start that is still waiting for its name or for readers
	maxTurnWait = time.Minute // how often a start checks whether its queue is worth waiting in
)

// awaitTurn queues if this attempt needs a turn, and always sets s.endTurn. It returns an error if the start should not lock
// the name any more, for example because another instance has taken the tick meanwhile.
func (s *tickStart) awaitTurn(ctx context.Context, o options, inLineUntil time.Time) error {
	s.endTurn = func() {}
	readsHistory := o.reopenOnCrash && !s.repeat
	if !readsHistory || !inLineUntil.IsZero() {
		return nil
	}

	turns := s.client.turns
	mustWait := len(turns) == maxTurns
	for waiting := true; waiting; {
		arrived := time.Now()
		balance := s.client.startBalance.Load()
		timedOut := false
		select {
		case turns <- struct{}{}:
			s.endTurn = sync.OnceFunc(func() { <-turns })
		case <-time.After(maxTurnWait):
			timedOut = true
		case <-ctx.Done():
		case <-cmp.Or(o.parent, ctx).Done():
		case <-s.client.closing:
		}

		// A healthy queue must not use up the start's wait for a holder or for the database. If most starts fail, this one
		// goes on without a turn after maxTurnWait, instead of waiting for all their timeouts.
		healthy := s.client.startBalance.Load() >= balance
		if healthy {
			s.began = s.began.Add(time.Since(arrived))
		}
		waiting = timedOut && healthy
	}

	if err := s.sleep(ctx, o, 0); err != nil || !mustWait {
		return err
	}
	return s.checkTick(ctx, o)
}
