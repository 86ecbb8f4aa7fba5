package sqlite

import (
	"context"

	"github.com/aaravsoft/leasehold/store/internal/sweep"
)

// sweepReads is the maximum number of rows that one call scans. It is bounded because the expiry has no index, and
// renewals have to wait during the scan.
const sweepReads = 4 * sweep.Rows

// nameRange is the range of names that are greater than after and at most last.
type nameRange struct {
	after string
	last  string
}

const afterAllNames = "\xff" // UTF-8 has no such byte

// sweep deletes some expired rows, because the rows of names that are never used again would otherwise stay forever. It
// runs at the end of an Acquire, on the caller's time, so it never waits for the file and ignores errors. If it does
// not get through the table, the next Acquire continues.
func (s *Store) sweep(c *conn) {
	if s.trials.Load() > 0 {
		return
	}

	now := s.clock()
	since := now.sub(s.swept)
	due := since < 0 || since >= sweep.Every
	if due && len(s.unswept) == 0 {
		// Start at the name that was just claimed and wrap around. Many processes take only one lock, and if they all
		// started at the beginning, the end of a large table would never be swept.
		s.swept = now
		s.unswept = []nameRange{{s.claimed, afterAllNames}, {"", s.claimed}}
	}

	names, err := s.nextExpired(c, now)
	if err != nil || len(names) == 0 {
		return // nothing to write, so no need to wait for the disk
	}
	if err := run(c.begin); err != nil {
		return
	}

	_ = s.finish("sweep", c, func(t *tx) error {
		for _, name := range names {
			// The name may have been acquired since the scan, so check the expiry again now that the file is locked.
			if err := run(t.removeExpired, t.now.bootID, t.now.boot, t.now.wall, name); err != nil {
				return err
			}
		}
		t.wrote = true
		return nil
	})
}

// nextExpired continues the scan, and returns the names of the expired rows that it finds.
func (s *Store) nextExpired(c *conn, now reading) (names []string, _ error) {
	read := 0
	for len(s.unswept) > 0 {
		rest := &s.unswept[0]
		enough := false
		err := c.visit(*rest, now, func(name string, expired bool) bool {
			if expired {
				names = append(names, name)
			}
			read++
			rest.after = name
			enough = read == sweepReads || len(names) == sweep.Rows
			return !enough
		})

		if enough {
			break
		}

		s.unswept = s.unswept[1:]
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// visit calls f for the rows of a range, in order, until it returns false.
func (c *conn) visit(r nameRange, now reading, f func(name string, expired bool) bool) error {
	found, err := c.listRange.QueryContext(context.Background(), now.bootID, now.boot, now.wall, r.after, r.last)
	if err != nil {
		return err
	}
	defer found.Close()

	var name string
	var expired bool
	for found.Next() {
		if err := found.Scan(&name, &expired); err != nil {
			return err
		}
		if !f(name, expired) {
			return nil
		}
	}
	return found.Err()
}
