package postgres

import "context"

// Sweep is one step of a sweep.
func Sweep(ctx context.Context, s *Store) { s.sweep(ctx) }
