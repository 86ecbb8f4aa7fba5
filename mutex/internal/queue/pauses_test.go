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

// A response is the store's reply to a bid.
type response func(s *Set, now time.Time, b *Bid)

func refusedBy(holder store.Lease) response {
	return func(s *Set, now time.Time, b *Bid) { s.Refused(now, b, &store.HeldError{Lease: holder}) }
}

func TestOnlyRepeatedlyWrongSurveysDelayTheNextOne(t *testing.T) {
	const latency = 2 * ms
	granted := func(s *Set, now time.Time, b *Bid) { s.Granted(now, b) }
	lostRace := refusedBy(leaseOfAge(latency - ms))
	wrong := refusedBy(leaseOfAge(latency + ms))

	for name, test := range map[string]struct {
		surveys [][]response // one response for each name that a survey finds free
		delayed bool
	}{
		"one wrong survey":  {[][]response{{wrong}}, false},
		"two wrong surveys": {[][]response{{wrong}, {wrong}}, true},
		"lost races":        {[][]response{{lostRace}, {lostRace}}, false},
		"a grant":           {[][]response{{wrong}, {granted, wrong}}, false},
		"an unknown holder": {[][]response{{wrong}, {refusedBy(store.Lease{})}}, true},
		"a locked row":      {[][]response{{wrong}, {(*Set).Busy}}, true},
	} {
		names := []string{"a", "b"}
		s := NewSet(names, false, &NameOrder{}, nil)
		s.Join(start, &Caller{})
		s.Join(start, &Caller{})

		var responded time.Time
		due := start
		for _, responses := range test.surveys {
			assert.True(t, s.Next(due).Survey, name)
			s.Surveyed(due, store.Survey{Free: names[:len(responses)]})

			responded = due.Add(latency)
			for _, respond := range responses {
				respond(s, responded, s.Next(due).Ask)
			}
			due = s.Next(responded).At
		}

		want := minSurveyPause - latency
		if test.delayed {
			want = missPause
		}
		assert.Equal(t, want, due.Sub(responded), name)
	}
}

func TestOnlyTheNextWaiterOfABusySetTakesSeveralNamesAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		hold            time.Duration
		behind, failing bool
		standbys        int // at the end of the queue
		want            int
	}{
		"short holds":               {hold: 10 * ms, want: 3},
		"long holds":                {hold: time.Minute, want: 1},
		"another process is next":   {hold: 10 * ms, behind: true, want: 1},
		"standbys":                  {hold: 10 * ms, standbys: 3, want: 1},
		"standbys behind a request": {hold: 10 * ms, standbys: 2, want: 1},
		"a failing store":           {hold: 10 * ms, failing: true, want: 1},
	} {
		names := []string{"a", "b", "c"}
		s := NewSet(names, true, &NameOrder{}, nil)
		for i := range names {
			s.Join(start, &Caller{Standby: i >= len(names)-test.standbys})
		}

		s.hold = test.hold
		s.released = start
		s.search = search{free: names, contended: true}
		s.waiting.isNext = !test.behind
		if test.failing {
			s.failures = 1
		}

		requests := 0
		for s.Next(start).Ask != nil {
			requests++
		}
		assert.Equal(t, test.want, requests, name)
	}
}
