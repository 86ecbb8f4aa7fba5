package limiter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Each of these tests checks a single rule. The tests of package limiter_test check how the rules work together.

const ms = time.Millisecond

func at(n int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(n) * ms) }

// limited returns the need of a caller that arrived at n ms and has one second.
func limited(n int) Need { return Need{Since: at(n), Deadline: at(n + 1000)} }

// A rig is a limiter that has no room, for a store that completes 20 calls per second.
type rig struct {
	Limiter
	t       *testing.T
	tickets map[string]*Ticket
	woken   []string
}

func full(t *testing.T) *rig {
	r := &rig{t: t, tickets: map[string]*Ticket{}}
	r.limit = limit{rate: 20, congested: at(60_000), expires: at(60_000)}
	r.calls = minCalls
	return r
}

func (r *rig) wait(n int, name string, need Need) {
	if r.tickets[name] == nil {
		r.tickets[name] = &Ticket{Wake: func() { r.woken = append(r.woken, name) }}
	}
	r.limit.heard = at(n) // so there is no probe, and no stall
	require.False(r.t, r.Admit(at(n), r.tickets[name], need, need))
}

// open returns the tickets that are woken at n ms with the given number of calls in flight. The tickets send nothing,
// so they do not use up the room.
func (r *rig) open(n, calls int) []string {
	r.limit.heard, r.woken, r.calls = at(n), nil, calls
	r.Open(at(n))
	r.calls = max(calls, minCalls)
	return r.woken
}

func (r *rig) rejects(n int, left time.Duration) bool {
	r.limit.heard = at(n)
	return r.Full(at(n), QueueFor(at(n), at(n).Add(left)))
}

func TestQueuesTakeTurns(t *testing.T) {
	r := full(t)
	r.wait(0, "job 1", Need{})
	r.wait(0, "job 2", Need{})
	r.wait(0, "job 3", Need{})
	r.wait(1, "request 1", limited(1))
	r.wait(2, "request 2", limited(2))
	r.wait(2, "batch", Need{Deadline: at(60_000)})
	r.wait(3, "next waiter", Need{Urgent: true})
	r.wait(4, "request 1", limited(4)) // it keeps its turn
	require.Equal(t, []string{"job 1", "request 1", "batch", "next waiter", "job 2", "request 2", "job 3"}, r.open(5, 0))
	require.Zero(t, r.Waiting())
}

func TestQueueThatCanServeAllKeepsItsOrder(t *testing.T) {
	r := full(t)
	r.wait(0, "first", limited(0))
	r.wait(300, "second", limited(300))
	r.wait(700, "third", limited(700))
	require.Empty(t, r.open(800, minCalls))
	require.False(t, r.rejects(800, time.Second))
	require.Equal(t, []string{"first", "second", "third"}, r.open(800, 0))
}

// overloaded returns a limiter whose queue for deadlines of one second became overloaded at 900 ms.
func overloaded(t *testing.T) *rig {
	r := full(t)
	r.limit.baseline = 150 * ms
	r.limit.rate = 5
	r.wait(0, "hopeless", limited(0))
	r.wait(200, "oldest", limited(200))
	r.wait(300, "old", limited(300))
	r.wait(800, "new", limited(800))
	require.Empty(t, r.open(900, minCalls))
	return r
}

func TestOverloadedQueueServesOldEntriesLast(t *testing.T) {
	r := overloaded(t)
	require.True(t, r.KeepsBack(at(900), r.tickets["hopeless"], true))
	require.Equal(t, []string{"new", "old", "oldest", "hopeless"}, r.open(900, 0))
	require.False(t, r.KeepsBack(at(900), r.tickets["old"], false))
}

func TestEntryComesBackWithANewCaller(t *testing.T) {
	r := overloaded(t)
	r.wait(900, "hopeless", limited(900))
	require.Equal(t, []string{"new", "hopeless", "old", "oldest"}, r.open(900, 0))
}

func TestOnlyAFullOverloadedQueueRejects(t *testing.T) {
	r := overloaded(t)
	require.True(t, r.rejects(900, time.Second))
	require.False(t, r.rejects(900, time.Minute), "it has another queue")
	require.False(t, r.Full(at(900), unlimitedQueue), "it has no deadline")
	require.False(t, r.Full(at(1400), QueueFor(at(0), at(1000))), "the store stalls")
	require.False(t, r.rejects(1900, time.Second), "the overload is over")

	r.Leave(r.tickets["new"])
	require.False(t, r.rejects(900, time.Second), "the queue is short")
}

func TestOverloadEndsWhenTheStoreHasCaughtUp(t *testing.T) {
	r := overloaded(t)
	r.open(900, 0)
	r.calls = 0
	require.True(t, r.Admit(at(900), new(Ticket), limited(900), limited(900)))
	r.calls = minCalls
	r.wait(900, "a burst", limited(900))
	require.False(t, r.rejects(950, time.Second))
}

func TestOverloadedQueueAcceptsABurstThatFindsItEmpty(t *testing.T) {
	r := overloaded(t)
	r.Leave(r.tickets["new"])
	r.wait(900, "a burst", limited(900))
	require.False(t, r.rejects(910, time.Second))
	require.True(t, r.rejects(920, time.Second))
}

func TestEntryLeavesAQueueThatItWouldBlock(t *testing.T) {
	for name, need := range map[string]Need{"urgent": {Urgent: true}, "unlimited": {}, "limited": limited(0)} {
		r := full(t)
		r.limit.rate, r.calls = 100, 12
		r.wait(0, "first", need)
		r.wait(0, "second", need)
		r.wait(1, "first", Need{Since: at(1), Deadline: at(50)}) // fits only a nearly idle store
		r.handlers.wentLast = true                               // so the second has its usual limit
		require.Equal(t, []string{"second"}, r.open(2, 11), name)
	}
}

func TestEntryKeepsItsTurnWhenItGetsMoreTime(t *testing.T) {
	r := full(t)
	r.wait(0, "first", limited(0))
	r.wait(0, "second", limited(0))
	r.wait(0, "job", Need{})
	r.wait(1, "job", limited(1))
	r.wait(2, "first", Need{Since: at(2), Deadline: at(5000)})
	r.wait(3, "first", limited(3))
	require.Equal(t, []string{"first", "second", "job"}, r.open(4, 0))
}

func TestOutageLastsBetweenCallsButIdlenessIsNone(t *testing.T) {
	var g Limiter
	g.End(at(1), g.Send(at(0)), Granted)
	lost := g.Send(at(5000))
	require.False(t, g.Stalls(at(5001)))
	g.End(at(6000), lost, Abandoned)
	g.Send(at(9000))
	require.True(t, g.Stalls(at(9001)))
}

func TestOldLagOfTheReplicasLeavesRoomForRequests(t *testing.T) {
	r := full(t)
	r.limit.rate, r.calls, r.Lag = 1000, 50, time.Minute
	require.True(t, r.Admit(at(0), new(Ticket), limited(0), limited(0)))
}

func TestCleanupsTakeRoomUnlessGrantsOvertakeThem(t *testing.T) {
	for name, test := range map[string]struct {
		outcome Outcome
		took    int
		fits    bool
	}{
		"a quick grant": {Granted, 10, true},
		"a slow grant":  {Granted, 900, false},
		"no response":   {Abandoned, 900, false},
	} {
		g := Limiter{prompt: true, limit: limit{rate: 100, congested: at(0), expires: at(60_000), counted: at(0)}}
		for range 100 {
			g.SendCleanup(at(0))
		}
		g.End(at(1000), g.Send(at(1000-test.took)), test.outcome)
		g.limit.heard = at(1000) // so there is no probe
		require.Equal(t, test.fits, g.Admit(at(1000), new(Ticket), limited(1000), limited(1000)), name)
	}
}

func TestJobLeavesRoomWhileThereAreHandlers(t *testing.T) {
	job := Need{}
	g := Limiter{calls: 40, limit: limit{rate: 100, aim: time.Second, congested: at(0), expires: at(60_000)}}
	admits := func(n int, need Need) bool {
		ticket := new(Ticket)
		defer g.Leave(ticket)
		g.limit.heard = at(n)
		return g.Admit(at(n), ticket, need, need)
	}
	require.True(t, admits(0, job))
	require.True(t, admits(1, limited(1)))
	require.True(t, admits(2, job), "it has one turn after each handler")
	require.False(t, admits(3, job))
	require.False(t, admits(3, Need{Since: at(3), Deadline: at(60_000)}))
	require.False(t, g.handlers.restrict(at(3), &entry{urgent: true}))
	require.False(t, g.handlers.restrict(at(3), &entry{from: at(3), deadline: at(5000)}))
	require.True(t, admits(4000, job), "the handlers are gone")
}

func TestOneQuickResponseLeavesRoomBesideBlockedRequests(t *testing.T) {
	var l Limiter
	l.End(at(1), l.Send(at(0)), Refused)
	for range 20 {
		l.Send(at(1))
	}
	need := Need{Since: at(2), Deadline: at(1000)}
	require.True(t, l.Admit(at(2), new(Ticket), need, need))
}
