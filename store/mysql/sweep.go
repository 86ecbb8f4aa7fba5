package mysql

import (
	"context"
	"database/sql"

	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// sweep is one step of a sweep, and deletes some expired rows. The expiry has no index, so each step continues after the
// last name of the previous one. Otherwise it would read all earlier live rows again.
//
// An error ends the sweep. The next sweep starts at the first name, so it also finds the rows that this one has missed, or
// has skipped because they were locked.
func (s *Store) sweep(ctx context.Context) (more bool) {
	query := sqlpool.Call{Op: "sweep", SQL: s.table.fill(sweepSQL(s.sweptTo))}
	s.sweptTo = ""

	var last sql.NullString
	err := s.pool.Query(ctx, query, func() {}, sqlpool.Into(&last))
	if err != nil || !last.Valid {
		return false
	}

	s.sweptTo = last.String
	return true
}
