package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
)

const ms = time.Millisecond

// leaseOfAge returns a live lease that was granted the given time ago.
func leaseOfAge(age time.Duration) store.Lease {
	return store.Lease{Owner: "other", Acquired: start, Expires: at(age + time.Minute), Left: time.Minute}
}

func TestOnlyAShortLineIsPolledEarly(t *testing.T) {
	for name, test := range map[string]struct {
		waited, held, took time.Duration
		next, finished     bool
		again, want        time.Duration
	}{
		"a new wait":              {again: 100 * ms, want: minEarlyPause},
		"a short wait":            {waited: 30 * ms, again: 100 * ms, want: 30 * ms},
		"a short hold":            {held: 40 * ms, again: 100 * ms, want: 40 * ms},
		"a long wait":             {waited: time.Second, again: 100 * ms, want: 100 * ms},
		"a long hold":             {held: time.Second, again: 750 * ms, want: 750 * ms},
		"a slow store":            {took: 30 * ms, again: 100 * ms, want: 60 * ms},
		"many earlier waiters":    {again: 600 * ms, want: 500*ms + minEarlyPause},
		"a store's shorter pause": {again: 50 * ms, want: 50 * ms},
		"a finished run":          {finished: true, again: time.Second, want: time.Second},
		"the next waiter":         {next: true, again: time.Second, want: minNext},
	} {
		why := &store.HeldError{Lease: leaseOfAge(test.held), Next: test.next, Again: test.again}
		if test.finished {
			why.Lease.Owner = store.FinishedOwner(why.Lease.Owner)
		}

		q := &Queue{NextWaiters: true}
		join(q, start, Caller{})
		sent := at(test.waited)
		q.Next(sent)
		now := sent.Add(test.took)
		q.Refused(now, sent, why)
		assert.Equal(t, test.want, q.Next(now).At.Sub(now), name)
	}
}

func TestOnlyWrongSurveysDelayTheNextOne(t *testing.T) {
	for name, test := range map[string]struct {
		holder store.Lease
		want   time.Duration
	}{
		"granted after the survey":  {leaseOfAge(ms), minSurveyPause - 2*ms},
		"granted before the survey": {leaseOfAge(3 * ms), missPause},
		"an unknown holder":         {store.Lease{}, missPause},
	} {
		s := NewSet([]string{"a", "b"}, false, &NameOrder{}, nil)
		s.Join(start, &Caller{})

		var refused time.Time
		due := start
		for range 2 {
			assert.True(t, s.Next(due).Survey, name)
			s.Surveyed(due, store.Survey{Free: []string{"a"}})
			bid := s.Next(due).Ask

			refused = due.Add(2 * ms)
			s.Refused(refused, bid, &store.HeldError{Lease: test.holder})
			due = s.Next(refused).At
		}
		assert.Equal(t, test.want, due.Sub(refused), name)
	}
}
