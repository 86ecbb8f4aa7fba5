package mssql

import (
	"context"
	"database/sql"
	"slices"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// Renew implements [store.Store]. It renews all claims in one round trip. If rows are missing from the response, a
// second round trip finds out whether they are gone or only locked by another session. The second one is also needed if
// the server rejects the hints of the first.
func (s *Store) Renew(ctx context.Context, claims []store.Claim) (results []store.Result, err error) {
	results, valid, err := store.ValidateBatch(claims, store.Claim.Validate)
	if err != nil || len(valid) == 0 {
		return results, err
	}
	for _, i := range valid {
		s.pool.Renewing(claims[i])
	}
	defer func() {
		if err == nil {
			for _, i := range valid {
				s.pool.Renewed(claims[i], results[i])
			}
		}
	}()
	var many, alone []int
	for _, i := range valid {
		if s.pool.fitsJSON(store.Claim{Name: claims[i].Name, Owner: claims[i].Owner}) {
			many = append(many, i)
		} else {
			alone = append(alone, i)
		}
	}
	if len(valid) > 1 && len(many) > 0 {
		if many, err = s.renewMany(ctx, claims, many, results); err != nil {
			return nil, err
		}
	}
	sqlpool.Each(append(many, alone...), 8, func(i int) { results[i] = s.renew(ctx, claims[i]) })
	return sqlpool.Results(results, valid)
}

// renew renews one lease, and waits if its row is locked.
func (s *Store) renew(ctx context.Context, c store.Claim) store.Result {
	row, err := s.ask(ctx, sqlpool.Call{Op: "renew", Priority: sqlpool.Renewing, Frequent: true, SQL: s.sql.renew.within(lockWait(c.TTL)),
		Args: []any{nvarchar(c.Name), nvarchar(c.Owner), c.TTL.Milliseconds()}})
	if err != nil {
		return store.Result{Err: err}
	}
	return row.renewed(c)
}

// renewed interprets the row that the server has returned for a renewal of c.
func (a *resultRow) renewed(c store.Claim) store.Result {
	switch {
	case a.code < 0:
		return store.Result{Err: &store.UnavailableError{Op: "renew", Unclear: true, Busy: true, Err: sqlpool.ErrLocked}}
	case a.code == 1:
		return store.Result{Lease: a.lease}
	case a.lease.Owner == c.Owner && a.lease.Left > 0: // a late Acquire of the same owner has inserted the row
		return store.Result{Err: overtaken("renew")}
	}
	return store.Result{Lease: a.lease, Err: store.Lost(c, a.lease)}
}

// renewMany renews the claims with the indexes in some, in at most two round trips. It returns the indexes that still
// have no result, which happens if a row is locked on a server that ignores READPAST.
func (s *Store) renewMany(ctx context.Context, claims []store.Claim, some []int, results []store.Result) (left []int, err error) {
	texts, err := s.pool.texts(ctx, sqlpool.Renewing)
	if err != nil {
		return nil, err
	}
	if !s.noHints.Load() {
		err := s.ofClaims(ctx, &texts.renewMany, claims, some, results)
		if all(err).has(hints) {
			s.noHints.Store(true)
		} else if err != nil && !all(err).has(contention) {
			return nil, err
		}
		some = slices.DeleteFunc(some, func(i int) bool { return results[i] != (store.Result{}) })
	}
	if len(some) == 0 {
		return nil, nil
	}
	err = s.ofClaims(ctx, &texts.renewEach, claims, some, results, len(some))
	if all(err).has(contention) {
		return some, nil
	}
	for _, i := range some {
		switch {
		case err != nil:
			results[i] = store.Result{Err: err}
		case results[i] == (store.Result{}):
			results[i].Err = store.Lost(claims[i], store.Lease{})
		}
	}
	return nil, nil
}

// ofClaims sends a statement for the claims with the indexes in some, and fills in their results from the rows of the
// response.
func (s *Store) ofClaims(ctx context.Context, t *text, claims []store.Claim, some []int, results []store.Result, more ...any) error {
	shortest := claims[some[0]].TTL
	for _, i := range some {
		shortest = min(shortest, claims[i].TTL)
	}
	parameter := encode(len(some), func(n int) jsonClaim {
		c := claims[some[n]]
		return jsonClaim{Name: c.Name, Owner: c.Owner, Milliseconds: c.TTL.Milliseconds()}
	})
	return s.pool.Query(ctx, sqlpool.Call{Op: "renew", Priority: sqlpool.Renewing, SQL: t.within(lockWait(shortest)), Args: append([]any{parameter}, more...)},
		func() {
			for _, i := range some {
				results[i] = store.Result{}
			}
		},
		func(rows *sql.Rows) error {
			a, n, err := scanOneOf(rows, len(some))
			if err != nil {
				return err
			}
			results[some[n]] = a.renewed(claims[some[n]])
			return nil
		})
}
