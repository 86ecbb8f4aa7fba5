package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// setOfTwo returns a set of two names that has no callers. If holds is true, the process has one of the names.
func setOfTwo(t *testing.T, now time.Time, holds bool) *Set {
	names := []string{"a", "b"}
	s := NewSet(names, true, &NameOrder{}, nil)
	if holds {
		s.Join(now, &Caller{})
		require.True(t, s.Next(now).Survey)
		s.Surveyed(now, store.Survey{Free: names[:1]})
		require.NotNil(t, s.Granted(now, s.Next(now).Ask))
	}
	return s
}

func TestSetIsDormantWhileItOnlyHolds(t *testing.T) {
	now := time.Unix(1e9, 0)
	assert.False(t, setOfTwo(t, now, false).Dormant(now), "it holds nothing")

	s := setOfTwo(t, now, true)
	assert.True(t, s.Dormant(now))

	caller := &Caller{}
	s.Join(now, caller)
	assert.False(t, s.Dormant(now), "a caller waits")

	require.True(t, s.Next(now).Survey)
	s.Leave(caller)
	assert.False(t, s.Dormant(now), "a survey is in flight")

	s.SurveyFailed(now, time.Second)
	assert.False(t, s.Dormant(now.Add(time.Second-1)), "the backoff lasts")
	assert.True(t, s.Dormant(now.Add(time.Second)))
}

func TestOldestBid(t *testing.T) {
	began := time.Unix(1e9, 0)
	s := setOfTwo(t, began, false)
	assert.Zero(t, s.OldestBid())

	s.Join(began, &Caller{})
	require.True(t, s.Next(began).Survey)
	s.Surveyed(began, store.Survey{Free: s.names})
	first := s.Next(began).Ask
	assert.Equal(t, began, s.OldestBid())

	later := began.Add(time.Second)
	require.NotNil(t, s.Next(later).Ask, "the first bid is overdue, so the caller tries the other name")
	assert.Equal(t, began, s.OldestBid())

	s.Refused(later, first, &store.HeldError{})
	assert.Equal(t, later, s.OldestBid())
}

func TestOldestUnconfirmed(t *testing.T) {
	began := time.Unix(1e9, 0)
	later := began.Add(time.Second)
	s := setOfTwo(t, began, false)
	s.Join(began, &Caller{})
	require.True(t, s.Next(began).Survey)
	s.Surveyed(began, store.Survey{Free: s.names})
	first := s.Next(began).Ask
	second := s.Next(later).Ask
	assert.Zero(t, s.OldestUnconfirmed())

	for _, checked := range []*Bid{first, second, first} {
		s.Confirming(checked)
		assert.Equal(t, began, s.OldestUnconfirmed())
	}

	s.Granted(later, first)
	assert.Equal(t, later, s.OldestUnconfirmed())
}

func TestSurplusCallerLeavesAsSoonAsThereIsAReason(t *testing.T) {
	for name, test := range map[string]struct {
		holds, needsResponse bool
		atOnce               bool
	}{
		"the process holds nothing":                 {},
		"the process holds a name":                  {holds: true, atOnce: true},
		"the process holds a name, but has a fault": {holds: true, needsResponse: true},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Unix(1e9, 0)
			s := setOfTwo(t, now, test.holds)
			s.NeedsResponse = test.needsResponse
			surplus := &Caller{Until: now, Grace: time.Second}
			s.Join(now, &Caller{})
			s.Join(now, &Caller{})
			s.Join(now, surplus)

			plan := s.Next(now)
			require.True(t, plan.Survey)
			if !test.atOnce {
				require.Empty(t, plan.Over)
				s.Surveyed(now, store.Survey{Free: []string{"b"}})
				s.Refused(now, s.Next(now).Ask, &store.HeldError{})
				s.search.sent = now // the search goes on
				plan = s.Next(now)
			}
			assert.Equal(t, []*Caller{surplus}, plan.Over)
		})
	}
}
