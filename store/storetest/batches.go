package storetest

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const ruleOneFailure = "independent-claims rule: the failure of one claim does not affect the results of the others"

// batchCases check the independent-claims rule.
var batchCases = []testCase{
	{name: "empty", run: func(s *suite) {
		c := s.take("job")
		for _, none := range [][]store.Claim{nil, {}} {
			s.renewAll(none)
			s.releaseAll(none)
		}
		s.holds(c, "independent-claims rule: an empty batch changes no row")
	}},
	// Neighboring claims have different fates, and the claims are not in the order of their names.
	{name: "full and mixed", run: func(s *suite) {
		claims := make([]store.Claim, store.MaxBatch)
		rows := make([]store.Lease, len(claims))
		var holders []store.Claim // the owners of the foreign rows
		var short []store.Lease
		for i := range claims {
			name := fmt.Sprintf("job %03d", (i*7)%len(claims))
			claims[i] = claim(name, long+time.Duration(i)*time.Millisecond)
			switch fateOf(i) {
			case live:
				rows[i] = s.grant(claims[i])
			case expired:
				claims[i].TTL = s.h.Short
				rows[i] = s.grant(claims[i])
				short = append(short, rows[i])
				claims[i].TTL = long
			case foreign:
				holder := claim(name, long)
				rows[i] = s.grant(holder)
				holders = append(holders, holder)
			case missing:
			case invalid:
				claims[i] = [3]store.Claim{
					{Name: name + " ", Owner: claims[i].Owner, TTL: long},
					{Name: name, Owner: "", TTL: long},
					{Name: "", Owner: claims[i].Owner, TTL: long},
				}[i%3]
			}
		}
		s.expire(short...)

		for i, r := range s.renewAll(claims) {
			s.checkFate(fateOf(i), rows[i], r, fmt.Sprintf("%s: renewal %d", ruleOneFailure, i))
			if fateOf(i) == live {
				require.Equal(s, claims[i].Name, r.Lease.Name, ruleResults)
				require.Equal(s, claims[i].Owner, r.Lease.Owner, ruleResults)
				s.expiresAfter(claims[i].TTL, r.Lease, "independent-claims rule: each claim of a batch has its own TTL")
			}
		}
		for i, r := range s.releaseAll(claims) {
			s.checkFate(fateOf(i), rows[i], r, fmt.Sprintf("%s: release %d", ruleOneFailure, i))
		}
		for _, r := range s.releaseAll(holders) {
			require.NoError(s, r.Err, ruleScoped)
		}
	}},
	{name: "one name, several owners", run: func(s *suite) {
		one, two, three := claim("job", long), claim("job", long), claim("job", long)
		l := s.grant(two)
		claims := []store.Claim{one, two, three}
		for range 2 {
			results := s.renewAll(claims)
			s.lost(results[0], ruleResults)
			require.NoError(s, results[1].Err, ruleResults)
			s.lost(results[2], ruleResults)
			for _, r := range results {
				require.Equal(s, l.Owner, r.Lease.Owner, ruleShowsRow)
			}
			slices.Reverse(claims)
		}
		results := s.releaseAll(claims)
		s.lost(results[0], ruleResults)
		require.NoError(s, results[1].Err, ruleResults)
		s.lost(results[2], ruleResults)
	}},
	{name: "nothing but invalid claims", run: func(s *suite) {
		claims := []store.Claim{{}, {Name: "job", TTL: long}, {Owner: "somebody", TTL: long}}
		for _, r := range append(s.renewAll(claims), s.releaseAll(claims)...) {
			s.class(r.Err, store.ErrInvalid, ruleOneFailure)
		}
	}},
	{name: "too large", run: func(s *suite) {
		const rule = "independent-claims rule: a batch has at most MaxBatch claims"
		held := claim("job", long)
		old := s.grant(held)
		claims := []store.Claim{held}
		for len(claims) <= store.MaxBatch {
			claims = append(claims, claim("another job", long))
		}
		s.moment()
		s.class(errorOf(s.st.Renew(s.Context(), claims)), store.ErrInvalid, rule)
		s.class(errorOf(s.st.Release(s.Context(), claims)), store.ErrInvalid, rule)
		s.sameRow(old, s.refuse(claim("job", long)), rule)
	}},
}

// fate is the state of the row for a claim in a mixed batch.
type fate int

const (
	live fate = iota
	expired
	foreign
	missing
	invalid
)

func fateOf(i int) fate { return fate(i) % (invalid + 1) }

// checkFate checks the result of a claim of a mixed batch.
func (s *suite) checkFate(f fate, row store.Lease, r store.Result, rule string) {
	s.Helper()
	switch f {
	case live:
		require.NoError(s, r.Err, rule)
	case expired:
		if shown := s.lost(r, rule); shown.Owner != "" { // otherwise the store has swept it
			s.sameRow(row, shown, rule)
		}
	case foreign:
		s.sameRow(row, s.lost(r, rule), rule)
	case missing:
		require.Zero(s, s.lost(r, rule), rule)
	case invalid:
		s.class(r.Err, store.ErrInvalid, rule)
		require.Equal(s, store.Lease{}, r.Lease, rule)
	}
}

const ruleBlocked = "independent-claims rule: a row that another transaction has locked does not affect the results of the other claims"

// lockedCases check what a store does while another transaction has locked a row.
var lockedCases = []testCase{
	{name: "Renew handles the other claims", methodsOnly: true, run: func(s *suite) { aroundLockedRow(s, s.renewAll) }},
	{name: "Release handles the other claims", methodsOnly: true, run: func(s *suite) { aroundLockedRow(s, s.releaseAll) }},
	{name: "its name is not granted, but others are", run: func(s *suite) {
		holder := s.take("job")
		unlock := s.h.LockRow(s.T, s.opened, holder.Name)
		s.grant(claim("free", long))
		err := s.try(claim("job", s.h.Short))
		unlock()
		require.Error(s, err, "atomic-grant rule: a locked row is not a missing row")
		s.holds(holder, ruleScoped)
	}},
	{name: "Survey does not wait", needs: surveyor, run: func(s *suite) {
		s.grant(claim("job", long))
		defer s.h.LockRow(s.T, s.opened, "job")()
		found, err := s.surveyor().Survey(s.Context(), []string{"job", "free"})
		require.NoError(s, err, "read-only-survey rule: Survey waits for no locked row")
		require.Contains(s, found.Free, "free", "read-only-survey rule: Survey waits for no locked row")
	}},
}

// aroundLockedRow sends a batch of three claims, of which the second one has a locked row.
func aroundLockedRow(s *suite, send func([]store.Claim) []store.Result) {
	claims := s.takeAll("a", "b", "c")
	defer s.h.LockRow(s.T, s.opened, "b")()
	results := send(claims)
	require.NoError(s, results[0].Err, ruleBlocked)
	require.NoError(s, results[2].Err, ruleBlocked)
	s.class(results[1].Err, store.ErrUnavailable, "independent-claims rule: a claim whose row is locked is not lost")
}
