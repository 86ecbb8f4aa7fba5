package mssql

import (
	"context"
	"strings"

	"github.com/aaravsoft/leasehold/store/internal/budget"
)

// AlwaysBatch makes a new store send the batched statements even for a single claim, except for a renewal.
func AlwaysBatch(ctx context.Context, s *Store) error {
	s.operations = s.alwaysBatched()
	_, err := s.pool.loadBatches(ctx, budget.Ordinary)
	return err
}

// UseFallbacks is like AlwaysBatch, but the store renews as on a server that rejects hints, and releases as on Babelfish.
// The table must have the default collation.
func UseFallbacks(ctx context.Context, s *Store) error {
	if err := AlwaysBatch(ctx, s); err != nil {
		return err
	}
	s.noHints.Store(true)

	// The simulator needs an alias for the target of a DELETE with a join. The conditions stay the same.
	withAlias := strings.NewReplacer("DELETE FROM {table}", "DELETE l", claimsToRelease, claimsToRelease+awaitedRows)
	v := s.pool.variant()
	v.releaseManySQL = withAlias.Replace(releaseManyOnBabelfishSQL)
	s.pool.batches.Load().releaseMany = newBatches(s.table, v, "SQL_Latin1_General_CP1_CI_AS").releaseMany
	return nil
}
