package storetest

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	ruleFenced   = "fence-blocks-takeover rule: after a successful Fence, the transaction never commits after another owner was granted the name"
	ruleOwnGrant = "fence-blocks-takeover rule: Fence succeeds only while the row is that of exactly this grant"
)

// fenceCases check the fence-blocks-takeover rule.
var fenceCases = []testCase{
	{name: "the holder passes, also after a renewal", run: func(s *suite) {
		c := claim("job", long)
		grant := s.grant(c)
		s.moment()
		s.holds(c, ruleScoped)
		require.NoError(s, s.fence(grant), "fence-blocks-takeover rule: Fence succeeds for the grant that has the row")
		s.holds(c, "fence-blocks-takeover rule: Fence does not end the lease")
	}},
	{name: "a holder that was replaced is refused", run: func(s *suite) {
		stale := s.grantAndExpire(claim("job", s.h.Short))
		next := s.take("job")
		s.class(s.fence(stale), store.ErrLost, ruleOwnGrant)
		s.mustRelease(next)
		s.class(s.fence(stale), store.ErrLost, ruleOwnGrant)
	}},
	{name: "an earlier grant of the same owner is refused", run: func(s *suite) {
		c := claim("job", long)
		stale := s.grant(c)
		s.mustRelease(c)
		s.moment()
		s.grant(c)
		s.class(s.fence(stale), store.ErrLost, ruleOwnGrant)
	}},
	{name: "a grant of another name is refused", run: func(s *suite) {
		grant := s.grant(claim("job", long))
		grant.Name = s.take("other job").Name
		s.class(s.fence(grant), store.ErrLost, ruleOwnGrant)
	}},
	{name: "a broken lease is refused", needs: inspector, run: func(s *suite) {
		grant := s.grant(claim("job", long))
		require.NoError(s, s.tryBreak(grant.Name, grant.Owner))
		s.class(s.fence(grant), store.ErrLost, ruleOwnGrant)
	}},
	{name: "only an open transaction is accepted", run: func(s *suite) {
		grant, ended := s.grant(claim("job", long)), s.begin()
		require.NoError(s, ended.Rollback())
		for _, tx := range []any{nil, (*sql.Tx)(nil), "a text", ended} {
			s.class(s.fencer().Fence(s.Context(), tx, grant), store.ErrInvalid, "validate-first rule: Fence needs an open transaction")
		}
	}},
	{name: "a takeover waits for the transaction, or makes it fail", run: func(s *suite) {
		other := s.second()
		grant := s.grant(claim("job", s.h.Short))
		tx := s.begin()
		err := s.fencer().Fence(s.Context(), tx, grant)
		if errors.Is(err, store.ErrLost) && !s.h.Exact {
			s.Skip("the lease has expired already, and was swept")
		}
		require.NoError(s, err)
		s.expire(grant)

		// The store may wait for the transaction, or give up. A cluster grants the name, and refuses the commit.
		next, result := claim("job", long), make(chan error, 1)
		ctx, cancel := context.WithCancel(s.Context())
		defer cancel()
		go func() { result <- errorOf(other.Acquire(ctx, next)) }()
		select {
		case err := <-result:
			if err == nil {
				require.Error(s, tx.Commit(), ruleFenced)
			} else {
				require.NoError(s, tx.Commit())
			}
		case <-time.After(10 * s.h.Short): // a store without the fence would usually have responded by now
			commit := tx.Commit()
			if err := <-result; err != nil {
				require.NoError(s, commit, "only a takeover may make the transaction fail")
				if !errors.Is(err, store.ErrHeld) {
					s.class(err, store.ErrUnavailable, "a store that gives up the wait for a transaction is unavailable")
				}
			}
		}
		s.grantBy(other, next)
	}},
}

// begin returns a transaction that ends with the case at the latest.
func (s *suite) begin() *sql.Tx {
	tx := s.h.Begin(s.T, s.opened)
	s.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func (s *suite) fencer() store.Fencer {
	s.Helper()
	return s.as[store.Fencer]("the store is not a store.Fencer; if this is intended, leave Harness.Begin nil")
}

// fence fences a new transaction, and commits it if that succeeds.
func (s *suite) fence(grant store.Lease) error {
	s.Helper()
	tx := s.begin()
	if err := s.fencer().Fence(s.Context(), tx, grant); err != nil {
		require.NoError(s, tx.Rollback())
		return err
	}
	return tx.Commit()
}
