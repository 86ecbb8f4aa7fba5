package ownership

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// world is a row, a server with statements in flight, and the life of one ID. It can reach every case of the unknown-outcome rule. The
// test below tries all interleavings.
type world struct {
	state    ownerState
	acquires [attempts]acquire
	sent     int
	release  progress
	row      rowOwner

	guards  int  // how often a grant was accepted
	foreign bool // another client was granted the name at some time
	strayed bool // an Acquire was applied after the last Release; the no-orphan-row rule allows this for one TTL
}

const attempts = 3

type acquire struct {
	sent, executed, responded, left bool // left: its caller has stopped waiting
	grant                           bool // it was granted when it was executed
}

// progress is the state of the Release. There is only one at a time.
type progress uint8

const (
	none progress = iota
	flying
	executed
)

type rowOwner uint8

const (
	noRow rowOwner = iota
	ours
	theirs
)

type step struct {
	name string
	next world
}

// waiting reports whether a caller waits for the response of an Acquire.
func (w world) waiting() bool {
	for _, a := range w.acquires {
		if a.sent && !a.responded && !a.left {
			return true
		}
	}
	return false
}

// steps enumerates everything that can happen next.
func (w world) steps() (out []step) {
	add := func(name string, n world) {
		// The shell sends a Release as soon as one is owed and none is on its way.
		if n.state.phase == phaseEnded && n.state.owes() && n.release == none {
			n.state, n.release, n.strayed = n.state.on(evSend), flying, false
		}
		out = append(out, step{name, n})
	}
	on := func(name string, n world, e event) {
		n.state = n.state.on(e)
		add(name, n)
	}

	if !w.waiting() {
		if w.state.phase == phaseWanted && w.sent < attempts {
			n := w
			n.acquires[n.sent].sent = true
			n.sent++
			on("acquire", n, evAsk)
		}
		if w.state.phase == phaseWanted {
			for _, a := range w.acquires {
				if a.responded && a.grant && !a.left {
					n := w
					n.guards++
					on("hold", n, evHold)
					break
				}
			}
		}
		if w.state.phase != phaseEnded {
			on("end", w, evEnd)
		}
		if w.state.phase == phaseHeld {
			on("lose", w, evLose)
		}
		if w.state.phase == phaseHeld && w.row != ours {
			on("gone", w, evGone)
		}
	}

	for i, a := range w.acquires {
		if !a.sent {
			continue
		}
		if !a.executed { // at any time, even long after its caller has left
			n := w
			n.acquires[i].executed = true
			if n.row != theirs {
				n.acquires[i].grant = true
				n.strayed = n.strayed || n.row == noRow && n.state.phase == phaseEnded && n.release != flying
				n.row = ours
			}
			add("the server executes an acquire", n)
			if !a.responded {
				n = w // or it is never executed
				n.acquires[i].executed, n.acquires[i].responded = true, true
				on("an acquire was not applied", n, evRefused)
			}
		}
		if a.responded {
			continue
		}
		n := w
		n.acquires[i].responded = true
		switch {
		case a.executed && a.grant:
			on("an acquire is granted", n, evGranted)
		case a.executed:
			on("an acquire is refused", n, evRefused)
		}
		n = w
		n.acquires[i].responded, n.acquires[i].left = true, true
		on("the response to an acquire is lost", n, evUnclear)
		if !a.left {
			n = w
			n.acquires[i].left = true
			add("the caller leaves", n)
		}
	}

	switch w.release {
	case flying:
		n := w
		n.release = executed
		if n.row == ours {
			n.row = noRow
		}
		add("the server executes the release", n)
		n = w
		n.release = none
		on("the release fails", n, evReleaseFailed) // and is retried
	case executed:
		n := w
		n.release = none
		on("the release gets its response", n, evFoundNone)
		on("the response to the release is lost", n, evReleaseUnclear)
	case none:
	}

	// Another client acquires the free name, and releases it.
	n := w
	switch {
	case w.row == noRow && !w.foreign:
		n.row, n.foreign = theirs, true
		add("another client is granted the name", n)
	case w.row == theirs:
		n.row = noRow
		add("the other client leaves", n)
	}
	return out
}

func (w world) check(t *testing.T, last string) {
	require.LessOrEqual(t, w.guards, 1, "an id is accepted once at most")
	require.GreaterOrEqual(t, w.state.open, 0)
	if w.state.phase != phaseEnded {
		require.Equal(t, none, w.release, "a release under running work after %q: %+v", last, w)
		return
	}
	if w.release != none || w.state.open > 0 {
		return
	}
	for _, a := range w.acquires {
		if a.sent && !a.executed {
			return // its response is lost, and the server may still execute it
		}
	}
	if w.row == ours {
		require.True(t, w.strayed, "a row was left behind after %q: %+v", last, w)
		require.True(t, w.state.doubtful())
	}
}

// TestInterleavings tries every possible interleaving of three Acquires of one ID, their executions, lost and late
// responses, a loss, the end, and the Releases that follow.
func TestInterleavings(t *testing.T) {
	seen := map[world]bool{{}: true}
	next := []world{{}}
	for len(next) > 0 {
		w := next[len(next)-1]
		next = next[:len(next)-1]
		for _, s := range w.steps() {
			if !seen[s.next] {
				s.next.check(t, s.name)
				seen[s.next] = true
				next = append(next, s.next)
			}
		}
	}
	t.Logf("%d states", len(seen))
	require.Greater(t, len(seen), 10_000, "the test must reach the rare states")
}

func after(events ...event) (s ownerState) {
	for _, e := range events {
		s = s.on(e)
	}
	return s
}

func TestLife(t *testing.T) {
	for name, tc := range map[string]struct {
		events []event
		owes   bool
		phase  phase
	}{
		"a refusal leaves no row":                              {[]event{evAsk, evRefused, evEnd}, false, phaseEnded},
		"nothing was sent":                                     {[]event{evEnd}, false, phaseEnded},
		"an unclear attempt is cleaned up":                     {[]event{evAsk, evUnclear, evEnd}, true, phaseEnded},
		"an unclear attempt and a later refusal":               {[]event{evAsk, evUnclear, evAsk, evRefused, evEnd}, true, phaseEnded},
		"unlock releases":                                      {[]event{evAsk, evGranted, evHold, evEnd}, true, phaseEnded},
		"a loss does not release":                              {[]event{evAsk, evGranted, evHold, evLose}, false, phaseLost},
		"unlock after a loss releases":                         {[]event{evAsk, evGranted, evHold, evLose, evEnd}, true, phaseEnded},
		"a grant that was not accepted":                        {[]event{evAsk, evGranted, evEnd}, true, phaseEnded},
		"late grant of an id that has ended":                   {[]event{evAsk, evEnd, evSend, evGranted}, true, phaseEnded},
		"late grant of a wanted id waits for the next attempt": {[]event{evAsk, evGranted}, false, phaseWanted},
		"late grant while a guard is held":                     {[]event{evAsk, evAsk, evGranted, evHold, evGranted}, false, phaseHeld},
		"late grant after a loss, while the work may run":      {[]event{evAsk, evAsk, evGranted, evHold, evLose, evGranted}, false, phaseLost},
		"late grant after the release":                         {[]event{evAsk, evAsk, evGranted, evHold, evEnd, evSend, evGranted}, true, phaseEnded},
		"late refusal of an id that has ended":                 {[]event{evAsk, evEnd, evSend, evRefused}, false, phaseEnded},
		"a release that failed":                                {[]event{evAsk, evGranted, evHold, evEnd, evSend, evReleaseUnclear}, true, phaseEnded},
		"the store has denied the lease":                       {[]event{evAsk, evGranted, evHold, evGone}, false, phaseEnded},
		"the same, and a late grant":                           {[]event{evAsk, evAsk, evGranted, evHold, evGone, evGranted}, true, phaseEnded},
	} {
		t.Run(name, func(t *testing.T) {
			l := after(tc.events...)
			require.Equal(t, tc.owes, l.phase == phaseEnded && l.owes())
			require.Equal(t, tc.phase, l.phase)
		})
	}
	t.Run("no release is sent while work may run", func(t *testing.T) {
		held := after(evAsk, evGranted, evHold)
		require.Panics(t, func() { held.on(evSend) })
		require.Panics(t, func() { held.on(evLose).on(evSend) })
	})
	t.Run("a rejected release is repeated, unless the store has rejected every Acquire too", func(t *testing.T) {
		require.Equal(t, deleting, after(evAsk, evGranted, evEnd, evSend, evReleaseRejected).release)
		require.Equal(t, deleting, after(evAsk, evUnclear, evEnd, evSend, evReleaseRejected).release)
		require.Equal(t, deleting, after(evAsk, evEnd, evSend, evReleaseRejected).release)
		require.Equal(t, settled, after(evAsk, evRejected, evEnd, evSend, evReleaseRejected).release)
	})
	t.Run("a next-waiter row is remembered until a release gets its response", func(t *testing.T) {
		failed := after(evAsk, evRefused, evNextWaiter, evEnd, evSend, evReleaseUnclear)
		require.True(t, failed.nextWaiter)
		require.False(t, failed.on(evSend).on(evFoundNone).nextWaiter)
	})
	t.Run("a late grant after a Finish is deleted, and does not close the name again", func(t *testing.T) {
		require.Equal(t, deleting, after(evAsk, evAsk, evGranted, evHold, evEndAndKeep, evSend, evReleased, evGranted, evSend).release)
	})
	t.Run("an id that was given up is never sent again", func(t *testing.T) {
		require.Panics(t, func() { ownerState{}.on(evEnd).on(evAsk) })
		require.Panics(t, func() { ownerState{}.on(evAsk).on(evGranted).on(evHold).on(evAsk) })
		require.Panics(t, func() { ownerState{}.on(evAsk).on(evGranted).on(evEnd).on(evHold) })
	})
}
