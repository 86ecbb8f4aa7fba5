package mysql

import (
	"context"
	"errors"
	"strconv"
)

// SweepStep runs one step of a sweep, and reports whether another one follows.
func (s *Store) SweepStep(ctx context.Context) (more bool) { return s.sweep(ctx) }

// SweepAll runs a whole sweep.
func (s *Store) SweepAll(ctx context.Context) {
	for more := true; more; {
		more = s.sweep(ctx)
	}
}

// RowsRead returns how many rows one of the Store's sessions has read in scans.
func (s *Store) RowsRead(ctx context.Context) (int, error) {
	found, err := s.pairs(ctx, "test", "SHOW SESSION STATUS LIKE 'Handler_read%next'")
	inOrder, orderErr := strconv.Atoi(found["Handler_read_next"])
	unordered, unorderedErr := strconv.Atoi(found["Handler_read_rnd_next"])
	return inOrder + unordered, errors.Join(err, orderErr, unorderedErr)
}
