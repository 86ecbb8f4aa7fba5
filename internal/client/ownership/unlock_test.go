package ownership

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// unlocking is a held lock, its row, and the statements of its Unlock. The server executes each of them at any time,
// even after the client has given it up, or never.
type unlocking struct {
	state      ownerState
	row        rowState
	statements [4]statement // the handoff, if there is one, and the releases
	sent       int

	lost, keep bool // trust ended before the Unlock; the Unlock has a minimum hold
	removed    bool // a statement of this id has removed the valid row
	unknown    bool // a statement has got no response
	responded  bool // a release got its response, so Unlock has its result
}

type rowState uint8

const (
	live rowState = iota
	expired
	broken
	brokenAndExpired
	finished
	absent // or another owner's
)

type statement struct {
	kind     release // settled stands for a handoff
	awaited  bool    // the client waits for its response
	pending  bool    // the server may still execute it
	executed event   // its response, once it is executed
}

// execute changes the row as the rules of package store say, and returns the response.
func (u *unlocking) execute(kind release) event {
	was := u.row
	switch {
	case kind == clearing && was == broken:
		u.row = absent
		return evReleased
	case kind == clearing && was == brokenAndExpired:
		u.row = absent
		return evFoundBroken
	case kind == clearing:
		return evFoundNone
	case was == live:
		if u.row, u.removed = absent, true; kind == finishing {
			u.row = finished
		}
		return evReleased
	case kind == settled:
		return evRefused
	case was == finished && kind == finishing:
		return evReleased
	case was == expired:
		u.row = absent
		return evFoundExpired
	case was == broken, was == brokenAndExpired:
		return evFoundBroken
	}
	return evFoundNone
}

func (u unlocking) with(events ...event) unlocking {
	for _, e := range events {
		u.state = u.state.on(e)
	}
	return u
}

func (u unlocking) send(kind release) unlocking {
	u.statements[u.sent] = statement{kind: kind, awaited: true, pending: true}
	u.sent++
	return u
}

// next returns everything that can happen next.
func (u unlocking) next(t *testing.T) (all []unlocking) {
	for _, change := range [][2]rowState{{live, expired}, {live, broken}, {live, absent}, {expired, absent}, {broken, brokenAndExpired}} {
		if n := u; u.row == change[0] { // time passes, or an operator or another client acts
			n.row = change[1]
			all = append(all, n)
		}
	}
	for i, s := range u.statements {
		if n := u; s.pending {
			n.statements[i].pending, n.statements[i].executed = false, n.execute(s.kind)
			all = append(all, n)
		}
	}
	switch {
	case u.state.phase != phaseEnded:
		lost, keep := u.with(evLose), u.with(evEndAndKeep)
		lost.lost, keep.keep = true, true
		all = append(all, lost, keep, u.with(evEnd))
		if !u.lost {
			all = append(all, u.with(evEnd).send(settled))
		}
	case u.sent > 0 && u.statements[u.sent-1].awaited:
		all = append(all, u.responses(t)...)
	case u.sent < len(u.statements) && (u.state.owes() || u.state.release != settled):
		n := u.with(evBegin, evSend)
		require.Equal(t, u.keep && !u.responded, n.state.release == finishing, "a minimum hold lasts until its release gets a response: %+v", u)
		all = append(all, n.send(n.state.release))
	}
	return all
}

// responses returns the ways in which the wait for the last statement can end.
func (u unlocking) responses(t *testing.T) []unlocking {
	s := &u.statements[u.sent-1]
	s.awaited = false
	silence := u
	silence.unknown = true
	switch wasPending := s.pending; {
	case s.kind == settled && s.executed == evReleased:
		u.responded = true
		return []unlocking{silence.with(evHandoffUnclear), u.with(evSend, evReleased)}
	case s.kind == settled:
		s.pending = false
		return []unlocking{silence.with(evHandoffUnclear), u}
	case wasPending:
		s.pending = false
		return []unlocking{silence.with(evReleaseUnclear), u.with(evReleaseFailed), u.with(evReleaseRejected)}
	}
	n := u.with(s.executed)
	if n.responded = true; !u.responded {
		u.checkResult(t, s.executed, n.state.succeeded(s.executed))
	}
	return []unlocking{silence.with(evReleaseUnclear), n}
}

// checkResult checks what Unlock returns for the first response that it gets.
func (u unlocking) checkResult(t *testing.T, response event, succeeded bool) {
	switch {
	case u.removed && !u.lost:
		require.True(t, succeeded, "its own statement has removed the row, so the lock was not lost: %+v", u)
	case u.removed: // after a loss, Unlock does not wait for the result
	case !u.unknown, u.lost, response != evFoundNone:
		require.False(t, succeeded, "the responses prove a loss: %+v", u)
	}
}

// TestEveryUnlock tries all sequences of a loss, an expiry, a Break, a handoff, a minimum hold, and releases that fail,
// lose their responses or are executed late.
func TestEveryUnlock(t *testing.T) {
	start := unlocking{}.with(evAsk, evGranted, evHold)
	seen, todo := map[unlocking]bool{start: true}, []unlocking{start}
	for len(todo) > 0 {
		u := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if u.responded && u.state.release == settled && !u.state.owes() {
			require.Contains(t, []rowState{absent, finished}, u.row, "the client is done, and has left a row: %+v", u)
		}
		if u.keep && u.removed && u.row != finished {
			t.Fatalf("the minimum hold was cut short: %+v", u)
		}
		for _, n := range u.next(t) {
			if !seen[n] {
				seen[n], todo = true, append(todo, n)
			}
		}
	}
	require.Greater(t, len(seen), 5_000, "the test must reach the rare states")
}
