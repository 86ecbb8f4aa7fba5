package sqlite

import (
	"context"

	"github.com/aaravsoft/leasehold/store/internal/sweep"
)

// sweepReads is how many rows a call reads: expiries have no index, and renewals wait meanwhile.
const sweepReads = 4 * sweep.Rows

// nameRange is the names after one name, up to and including another.
type nameRange struct{ after, last string }

const afterAllNames = "\xff" // UTF-8 has no such byte

// sweep deletes expired rows. Otherwise rows whose names are never used again would stay for ever. It runs after an
// Acquire and in the same call, so it does not wait, and ignores errors. If rows are left, the next Acquire goes on.
func (s *Store) sweep(c *conn) {
	now := s.clock()
	if since := now.sub(s.swept); len(s.unswept) == 0 && (since < 0 || since >= sweep.Every) {
		// Many processes take only one lock. They must not all read the same part of a large table.
		s.swept, s.unswept = now, []nameRange{{s.claimed, afterAllNames}, {"", s.claimed}}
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
			// The name may have been acquired in between, so check the expiry again. Now no other process can write.
			if err := run(t.removeExpired, t.now.bootID, t.now.boot, t.now.wall, name); err != nil {
				return err
			}
		}
		t.wrote = true
		return nil
	})
}

// nextExpired reads on in the rows that are not swept yet, and returns the names of the expired ones.
func (s *Store) nextExpired(c *conn, now reading) (names []string, _ error) {
	read := 0
	for len(s.unswept) > 0 {
		rest, enough := &s.unswept[0], false
		err := c.visit(*rest, now, func(name string, expired bool) bool {
			if expired {
				names = append(names, name)
			}
			read++
			rest.after, enough = name, read == sweepReads || len(names) == sweep.Rows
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
		if err := found.Scan(&name, &expired); err != nil || !f(name, expired) {
			return err
		}
	}
	return found.Err()
}
