package memory

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// Finish implements [store.Finisher].
func (s *Store) Finish(ctx context.Context, c store.Claim, hold time.Duration) (store.Lease, error) {
	if err := store.ValidateHold(hold); err != nil {
		return store.Lease{}, err
	}

	finish := func(c store.Claim, now time.Time) store.Result {
		row := s.rows[c.Name]
		held := row.Owner == c.Owner && !expired(row, now)
		holdIsOver := !now.Before(row.Acquired.Add(hold))
		switch {
		case row.Owner == store.FinishedOwner(c.Owner) && !expired(row, now):
			return store.Result{Lease: withLeft(row, now)}
		case !held || holdIsOver:
			return s.release(c, now)
		}

		left := min(row.Acquired.Add(hold).Sub(now), hold) // if the clock was set back, Acquired is in the future
		row.Owner = store.FinishedOwner(c.Owner)
		row.Renewed = now
		row.Expires = now.Add(left)
		s.put(row)
		return store.Result{Lease: withLeft(row, now)}
	}

	results, err := s.batch(ctx, "finish", []store.Claim{c}, store.Claim.ValidateKey, finish)
	if err != nil {
		return store.Lease{}, err
	}
	return results[0].Lease, results[0].Err
}
