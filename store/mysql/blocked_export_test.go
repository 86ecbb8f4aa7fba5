package mysql

import (
	"context"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

// DiagnoseTransactions runs one check of a diagnosis. The others do not work on a Store from [OpenRewriting].
func (s *Store) DiagnoseTransactions(ctx context.Context) store.Finding {
	return servererr.BlockFinder(s.findBlock).Diagnose(ctx)
}

// ExplainAcquire looks for the blocker of a name, as Acquire does after a lock timeout.
func (s *Store) ExplainAcquire(ctx context.Context, name string) (*servererr.BlockedError, error) {
	return s.explainAcquire(ctx, name)
}
