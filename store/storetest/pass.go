package storetest

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	rulePassed    = "rule S21: the grant replaces the row, with a new token"
	ruleNotPassed = "rule S21: a claim with a Predecessor is granted only if that owner has the name's live row"
	rulePassFair  = "rule S21: a name is not passed on if rule S14 reserves it"
)

// passCases checks rule S21.
func passCases() []testCase {
	return []testCase{
		{name: "the successor gets the row", needs: passer, run: passGranted},
		{name: "only a live row of the predecessor", needs: passer, run: passRefused},
		{name: "not past an owner that has waited longer", needs: passer | queuer | exact, run: passReserved},
	}
}

func successor(to store.Claim) store.Claim {
	c := claim(to.Name, long)
	c.Predecessor, c.Metadata = to.Owner, "next"
	return c
}

func (s *suite) notPassed(c store.Claim, rule string) {
	s.Helper()
	_, err := s.st.Acquire(s.Context(), c)
	s.class(err, store.ErrHeld, rule)
}

func passGranted(s *suite) {
	holder := claim("job", 3*long/2)
	next, before := successor(holder), s.grant(holder)
	s.moment()
	after := s.grant(next)
	require.Greater(s, after.Token, before.Token, rulePassed)
	require.True(s, after.Acquired.After(before.Acquired), rulePassed)
	require.Equal(s, next.Metadata, after.Metadata, rulePassed)
	s.expiresAfter(long, after, rulePassed)
	s.sameRow(after, s.lost(s.release(holder), rulePassed), rulePassed)
}

func passRefused(s *suite) {
	former, holder := claim("job", s.h.Short), claim("job", long)
	s.notPassed(successor(former), ruleNotPassed)
	s.expire(s.grant(former))
	s.notPassed(successor(former), ruleNotPassed)
	s.grant(holder)
	s.notPassed(successor(former), ruleNotPassed)
	s.holds(holder, ruleNotPassed)
}

func passReserved(s *suite) {
	holder := claim("job", long)
	s.grant(holder)
	s.next(waiter(time.Minute), ruleNext)
	next := successor(holder)
	s.notPassed(next, rulePassFair)
	next.Waited = time.Hour
	s.grant(next)
}
