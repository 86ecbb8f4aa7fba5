package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var start = time.Unix(1e9, 0)

func at(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

// limited is the need of a caller that came at ms, and has a second.
func limited(ms int) Need {
	return Need{Since: at(ms), GivesUp: at(ms + 1000), Deadline: at(ms + 1000)}
}

// rig is a gate without room, and the names of its tickets.
type rig struct {
	Gate
	t       *testing.T
	tickets map[string]*Ticket
}

func full(t *testing.T) *rig {
	r := &rig{t: t, tickets: map[string]*Ticket{}}
	r.window.size, r.requests = minSize, minSize
	return r
}

func (r *rig) wait(ms int, name string, need Need) {
	if r.tickets[name] == nil {
		r.tickets[name] = &Ticket{}
	}
	r.moved = at(ms) // so there is no probe
	require.False(r.t, r.Admit(at(ms), r.tickets[name], need))
}

// order makes room again and again, and returns who gets it.
func (r *rig) order(ms int) (names []string) {
	r.End()
	for t := r.Next(at(ms)); t != nil; t = r.Next(at(ms)) {
		require.True(r.t, r.Admit(at(ms), t, Need{}))
		for name, known := range r.tickets {
			if known == t {
				names = append(names, name)
			}
		}
	}
	return names
}

func TestLanesTakeTurns(t *testing.T) {
	r := full(t)
	r.wait(0, "job 1", Need{})
	r.wait(0, "job 2", Need{})
	r.wait(0, "job 3", Need{})
	r.wait(1, "request 1", limited(1))
	r.wait(2, "request 2", limited(2))
	r.wait(2, "batch", Need{GivesUp: at(60_000), Deadline: at(60_000)})
	r.wait(3, "place", Need{Urgent: true})
	r.wait(4, "request 1", limited(4)) // it keeps its turn
	require.Equal(t, []string{"job 1", "request 1", "batch", "place", "job 2", "request 2", "job 3"}, r.order(5))
	require.Zero(t, r.Waiting())
}

func TestLateRequestsGoLast(t *testing.T) {
	r := full(t)
	r.window.base[Granted] = 300 * time.Millisecond
	r.wait(0, "hopeless", limited(0))
	r.wait(200, "later", limited(200))
	r.wait(300, "late", limited(300))
	r.wait(310, "leaves", limited(310))
	r.wait(320, "gets a caller without a deadline", limited(320))
	r.wait(700, "on time", limited(700))
	r.moved = at(750)
	require.Nil(t, r.Next(at(750)))
	r.Leave(r.tickets["leaves"])
	r.wait(750, "gets a caller without a deadline", Need{})
	require.Equal(t, []string{"gets a caller without a deadline", "on time", "late", "later"}, r.order(750))
	require.True(t, r.Delays(at(750), r.tickets["hopeless"]))
}

func TestOnlyAnOverloadFillsALane(t *testing.T) {
	r := full(t)
	r.wait(0, "first", limited(0))
	r.wait(200, "second", limited(200))
	require.Zero(t, r.Full(at(200)), "a lane is not full until a ticket is late")

	r.moved = at(300)
	require.Nil(t, r.Next(at(300)))
	require.True(t, r.Full(at(300)).For(time.Second), "the first one is late")
	require.False(t, r.Full(at(300)).For(time.Minute), "it has another lane")

	require.Len(t, r.order(300), 2)
	r.requests = minSize
	r.wait(1200, "third", limited(1200))
	require.NotZero(t, r.Full(at(1400)), "an empty lane does not end the overload")
	require.Zero(t, r.Full(at(2200)), "a second without a full one does")
}

func TestHastyCallerDoesNotFillTheLaneOfABatch(t *testing.T) {
	r := full(t)
	batch := Need{GivesUp: at(60_000), Deadline: at(60_000)}
	r.wait(0, "first", batch)
	r.wait(0, "second", batch)
	r.wait(0, "first", limited(0))
	r.moved = at(300)
	require.Nil(t, r.Next(at(300)))
	require.Zero(t, r.Full(at(300)))
}

func TestTicketLeavesALaneThatItWouldBlock(t *testing.T) {
	for name, need := range map[string]Need{"urgent": {Urgent: true}, "unlimited": {}, "limited": limited(0)} {
		r := &rig{t: t, tickets: map[string]*Ticket{}}
		r.window.size, r.requests = 10, 10
		r.wait(0, "first", need)
		r.wait(0, "second", need)
		r.wait(1, "first", Need{Since: at(1), GivesUp: at(50), Deadline: at(50)}) // fits only a nearly idle store
		require.Equal(t, []string{"second"}, r.order(2), name)
	}
}

func TestHopelessCallerDelaysNobody(t *testing.T) {
	r := &rig{t: t, tickets: map[string]*Ticket{}}
	r.window.base[Granted], r.requests = 300*time.Millisecond, 10
	r.wait(0, "hopeless", Need{GivesUp: at(200), Deadline: at(200)})
	require.True(t, r.Admit(at(0), &Ticket{}, limited(0)))
}

func TestWindow(t *testing.T) {
	const ms = time.Millisecond
	round := func(load float64, took time.Duration) sample { return sample{load, took, load / 2} }
	for name, test := range map[string]struct {
		rounds []sample
		size   int
	}{
		"an idle store says nothing about its limit":   {[]sample{round(1, 10*ms)}, firstSize},
		"a fast store gets more":                       {[]sample{round(1000, 10*ms)}, 6500},
		"but not for one lucky round":                  {[]sample{round(500, 60*ms), round(500, 10*ms)}, firstSize},
		"nor for releases that pile up":                {[]sample{{1000, 10 * ms, 10}}, firstSize},
		"the first steps are large":                    {[]sample{round(1000, 110*ms)}, 2 * firstSize},
		"until a round is slow":                        {[]sample{round(1000, 240*ms), round(1000, 120*ms), round(1000, 120*ms)}, 1000},
		"a queue is cut to the target":                 {[]sample{round(30, 300*ms), round(90, 900*ms)}, 12},
		"a time that load does not change is no queue": {[]sample{round(30, 300*ms), round(90, 310*ms)}, firstSize},
		"nor is a straggler after a full round":        {[]sample{round(500, 100*ms), round(4, 900*ms)}, firstSize},
		"nor is the time of a single request":          {[]sample{round(1, 900*ms)}, firstSize},
		"the limit grows when the store has recovered": {[]sample{round(30, 900*ms), round(4, 10*ms), round(4, 10*ms)}, 26},
	} {
		w := window{base: [kinds]time.Duration{10 * ms}}
		for _, round := range test.rounds {
			w.resize(Granted, round)
		}
		require.Equal(t, test.size, w.limit(), name)
	}
}

func TestSilenceNarrowsTheWindowUntilAnAnswer(t *testing.T) {
	var w window
	w.observe(at(500), Granted, Request{requests: 1}, time.Millisecond)
	w.miss(at(1000), time.Second)
	require.Equal(t, firstSize, w.limit(), "another request was answered meanwhile")
	w.miss(at(1000), time.Millisecond)
	require.Equal(t, firstSize, w.limit(), "it had no time for an answer")
	w.miss(at(2000), time.Second)
	require.Equal(t, minSize, w.limit())
	w.observe(at(2100), Granted, Request{requests: 1}, time.Millisecond)
	require.Equal(t, firstSize, w.limit())
}

func TestRefusalsDoNotHideSlowGrants(t *testing.T) {
	w := window{base: [kinds]time.Duration{10 * time.Millisecond}}
	w.observe(at(0), Granted, Request{requests: 50}, 600*time.Millisecond)
	for ms := range 101 {
		w.observe(at(ms), Refused, Request{requests: 50}, time.Millisecond)
	}
	require.Equal(t, 10, w.limit())
}
