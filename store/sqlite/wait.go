package sqlite

import (
	"context"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/backoff"
)

// busyBackoff is the backoff while another process has locked the file. It is short because the file is usually locked
// for only one commit, and an attempt takes only microseconds. It also stays short, because a process that has waited
// long should not retry less often than a newcomer.
var busyBackoff = backoff.Policy{Min: 200 * time.Microsecond, Max: time.Millisecond}

// courtesy is how long a process leaves gaps between its transactions after it has found the file locked by another
// process.
const courtesy = time.Second

// whenFree retries a statement until no other connection has the file locked. It does not use SQLite's busy timeout,
// because that backs off to 100 ms, and because interrupting it leaves the outcome unknown.
func (s *Store) whenFree(ctx context.Context, op string, c *conn, statement func() error) error {
	for n := 0; ; n++ {
		err := statement()
		if err == nil {
			return nil
		}

		if !busy(err) {
			c.broken = true
			return s.fault(op, err)
		}

		s.lastBusy = time.Now()
		if err := s.sleep(ctx, op, backoff.Jitter(busyBackoff.Delay(n)), err); err != nil {
			return err
		}
	}
}

// giveWay leaves a short gap before a transaction, if other processes have recently used the file. A busy process that
// ran its transactions back to back could lock the others out for seconds.
func (s *Store) giveWay(ctx context.Context, op string) error {
	now := time.Now()
	contended := now.Sub(s.lastBusy) < courtesy
	gap := s.lastTxEnd.Add(busyBackoff.Max).Sub(now)
	if contended && gap > 0 {
		return s.sleep(ctx, op, gap, nil)
	}
	return nil
}

// sleep waits for d. It returns an error if ctx is canceled or the store is closed first.
func (s *Store) sleep(ctx context.Context, op string, d time.Duration, waitingFor error) error {
	timer := time.NewTimer(d)
	defer timer.Stop()

	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return gaveUp(ctx, op, waitingFor)
	case <-s.closing:
		return errClosed
	}
}
