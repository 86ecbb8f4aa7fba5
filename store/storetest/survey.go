package storetest

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	ruleFree       = "read-only-survey rule: a name is free if it has neither a live row nor a live next-waiter row"
	ruleLatest     = "read-only-survey rule: a survey shows the live row that was acquired last, and the first expiry"
	ruleSharedRow  = "read-only-survey rule: claims with the same Line share its next-waiter row"
	ruleLeftBehind = "longest-waiter-is-next rule: a next-waiter row that a grant has left behind keeps nobody waiting"
)

// surveyCases check the read-only-survey rule. The cases about next-waiter rows that a grant has left behind are here
// too, because they need a shared next-waiter row to set up.
var surveyCases = []testCase{
	{name: "free, held and expired names", run: func(s *suite) {
		require.Zero(s, s.survey(), ruleFree)
		require.Equal(s, store.Survey{Free: []string{"free"}}, s.survey("free"), ruleFree)

		s.grant(claim("expires first", long/2))
		s.grant(claim("held", 2*long))
		s.moment()
		last := claim("acquired last", long)
		last.Metadata = "note"
		latest := s.grant(last)
		s.moment()
		s.grant(claim("not asked for", long/4))
		s.grantAndExpire(claim("expired", s.h.Short))

		found := s.survey("held", "free", "acquired last", "expired", "expires first")
		require.ElementsMatch(s, []string{"free", "expired"}, found.Free, ruleFree)
		s.sameRow(latest, found.Latest, ruleLatest)
		require.InDelta(s, long/2, found.Left, float64(long/8), ruleLatest)
	}},
	{name: "names come back as they were given", run: func(s *suite) {
		names := []string{`a "b" \c`, "NULL", "{a,b}", "it's <%_>", "Größe 锁", strings.Repeat("x", 200)}
		require.ElementsMatch(s, names, s.survey(names...).Free, ruleFree)
		s.takeAll(names...)
		require.Empty(s, s.survey(names...).Free, ruleFree)
		if s.h.CoarseNames {
			require.Empty(s, s.survey("null").Free, ruleFree)
		}
	}},
	{name: "invalid names", run: func(s *suite) {
		for _, names := range [][]string{{"job", ""}, {store.Place("job")}, slices.Repeat([]string{"job"}, store.MaxSurvey+1)} {
			s.class(errorOf(s.surveyor().Survey(s.Context(), names)), store.ErrInvalid, ruleValidated)
		}
	}},
	{name: "a reserved name is not free", needs: queuer | exact, run: func(s *suite) {
		for _, name := range []string{"job", strings.Repeat("x", 200)} { // the next-waiter row of a long name is a hash
			next := waiter(time.Minute)
			next.Name = name
			s.reserve(next)
			require.Equal(s, store.Survey{Free: []string{"free"}}, s.survey(name, "free"), ruleFree)
			s.elapse(store.PlaceTTL)
			require.Equal(s, []string{name}, s.survey(name).Free, ruleFree)
		}
	}},
	{name: "a next-waiter row and the clock set back", needs: queuer | steps, run: func(s *suite) {
		s.reserve(waiter(time.Minute))
		s.step(-10 * time.Minute)
		require.Equal(s, []string{"job"}, s.survey("job").Free, ruleFreeName)
	}},
	{name: "names share a next-waiter row", needs: queuer | exact, run: func(s *suite) {
		next, other := waiter(time.Minute), claim("other", long)
		next.Line, other.Line = "jobs", "jobs"
		s.reserve(next)
		refusal, _ := s.ask(other, ruleSharedRow)
		require.True(s, refusal.Reserved, ruleSharedRow)
		require.Equal(s, next.Owner, refusal.Lease.Owner, ruleSharedRow)
		require.Equal(s, []string{"job"}, s.survey("job").Free, "%s, and do not take that of their name", ruleSharedRow)
		s.grant(next)
		require.NoError(s, s.try(other), ruleGivenUp)
	}},
	{name: "a waiting claim takes the holder's next-waiter row", needs: queuer, run: func(s *suite) {
		s.leaveBehind()
		s.next(waiter(0), ruleLeftBehind)
	}},
	{name: "a release deletes the holder's next-waiter row", needs: queuer, run: func(s *suite) {
		s.mustRelease(s.leaveBehind())
		require.NoError(s, s.try(claim("job", long)), ruleLeftBehind)
	}},
}

func (s *suite) surveyor() store.Surveyor {
	s.Helper()
	return s.as[store.Surveyor]("Harness.Surveys is set, but the store is not a store.Surveyor")
}

func (s *suite) survey(names ...string) store.Survey {
	s.Helper()
	sent := slices.Clone(names)
	found, err := s.surveyor().Survey(s.Context(), sent)
	require.NoError(s, err, ruleFree)
	require.Equal(s, names, sent, "read-only-survey rule: Survey writes nothing")
	s.plausible(found.Latest)
	return found
}

// leaveBehind returns the claim of a holder that still owns its next-waiter row. It gets there with a grant that uses
// another one, which leaves the same rows as a grant that finds its next-waiter row locked.
func (s *suite) leaveBehind() store.Claim {
	s.Helper()
	holder := waiter(time.Hour)
	s.reserve(holder)
	elsewhere := holder
	elsewhere.Line = "elsewhere"
	s.grant(elsewhere)
	return store.Claim{Name: holder.Name, Owner: holder.Owner}
}
