package ownership

// ownerState is the state machine of one owner ID. It is pure: [Tracker] reports each event to it, and asks it what to
// send and what a response means.
//
// If a call gets no response, its statement may have been applied, or may be applied later. So an ID that has ended
// needs a release if any of its Acquires may have written a row, even if a later one was refused. It needs another
// release if a hung Acquire is granted late. If the server applies a statement later still, without the client hearing
// of it, the row stays for one TTL. No client can prevent that.
type ownerState struct {
	phase phase

	// What the Acquires may have left in the store.
	open       int  // the number of Acquires without a response, including hung ones
	row        bool // a row for which no release is under way
	nextWaiter bool // the next-waiter row
	stray      bool // a row that the server has yet to write: an Acquire has failed with an unknown outcome
	written    bool // a row at any time: the store has not rejected every Acquire

	release release
	ending  ending
}

// phase says whether work depends on the ID.
//
//	wanted ──hold──▶ held ──lose──▶ lost ──end──▶ ended
//	   └───────────────┴────────────end────────────▶
type phase uint8

const (
	phaseWanted phase = iota // Acquires with the ID may be sent
	phaseHeld                // a guard or a lease depends on the row
	phaseLost                // the trust window has ended, but the work may still be running, so the row stays
	phaseEnded               // given up or unlocked: no work depends on the row
)

// release is the statement to which the store has yet to respond. A failure does not change it, so it is sent again.
//
//	settled ──begin──────────▶ deleting ──┬──response────────────────────────────────────▶ settled
//	settled ──end and keep──▶ finishing ──┴──response: broken──▶ clearing ──response──▶ settled
type release uint8

const (
	settled   release = iota // none
	deleting                 // a Release of the row, and of the next-waiter row if the ID has it
	finishing                // a Finish, which keeps the name locked for the minimum hold
	clearing                 // a Release of the row that an operator has broken, under its new owner
)

// ending says how to interpret a release that finds no row.
//
//	untrusted ──end while held──▶ trusted ──a statement may have been applied──▶ removed
type ending uint8

const (
	untrusted ending = iota // the trust window had ended before the Unlock, so a missing row confirms the loss
	trusted                 // nothing that this ID has sent can have removed the row, so the lock was lost
	removed                 // an earlier release may have removed the row, so a missing row is a success
)

type event uint8

const (
	evAsk          event = iota // an Acquire is sent
	evGranted                   // it was granted, in time or late: the row exists
	evRefused                   // it has no effect, now or later
	evUnclear                   // it has failed, and may have been applied
	evRejected                  // the store is misconfigured; the login may be able to write the row, but not to read it
	evNextWaiter                // it may have written the next-waiter row
	evNoNextWaiter              // it has shown that no next-waiter row is left to delete

	evHold       // the caller accepts the grant
	evLose       // the trust window has ended
	evGone       // a renewal has found that the row is gone
	evEnd        // the caller no longer needs the ID
	evEndAndKeep // the same, but the name stays locked for a minimum hold

	evHandoffUnclear  // the row may have been handed off to a successor
	evBegin           // a release waits for its turn
	evSend            // it is sent
	evReleased        // it has removed the valid row
	evFoundExpired    // it has found the row after its expiry
	evFoundNone       // it has found no row, or that of another owner
	evFoundBroken     // it has found the row that a Break has left
	evReleaseFailed   // it was not applied, because the store is unavailable
	evReleaseUnclear  // its outcome is unknown
	evReleaseRejected // it was not applied, because the store is misconfigured
)

// on returns the state after an event.
func (s ownerState) on(e event) ownerState {
	switch e {
	case evAsk:
		if s.phase != phaseWanted {
			panic("leasehold: Acquire with an owner ID that was given up")
		}
		s.open++
	case evGranted:
		s.open--
		s.row = true
		s.written = true
	case evRefused:
		s.open--
	case evUnclear:
		s.open--
		s.row = true
		s.stray = true
		s.written = true
	case evRejected:
		s.open--
		s.row = true
		s.stray = true
	case evNextWaiter, evNoNextWaiter:
		s.nextWaiter = e == evNextWaiter

	case evHold:
		if s.phase != phaseWanted || !s.row {
			panic("leasehold: Hold without a grant")
		}
		s.phase = phaseHeld
	case evLose:
		if s.phase == phaseHeld {
			s.phase = phaseLost
		}
	case evGone:
		s.phase = phaseEnded
		s.row = false
	case evEnd:
		if s.phase == phaseHeld {
			s.ending = trusted
		}
		s.row = s.owes() // first, because owes counts open Acquires only until the ID has ended
		s.phase = phaseEnded
	case evEndAndKeep:
		s = s.on(evEnd)
		s.release = finishing

	case evHandoffUnclear:
		s = s.mayHaveRemoved()
	case evBegin:
		if s.phase != phaseEnded {
			panic("leasehold: a release under running work")
		}
		if s.release == settled {
			s.release = deleting
		}
	case evSend:
		s = s.on(evBegin)
		s.row = false
	case evReleased:
		s = s.mayHaveRemoved().responded(settled)
	case evFoundExpired, evFoundNone:
		s = s.responded(settled)
	case evFoundBroken:
		if s.release == clearing { // this release has deleted that row, after its expiry
			return s.responded(settled)
		}
		s = s.responded(clearing) // the work is over, so the name should be free before that row expires
	case evReleaseFailed:
		s = s.on(evBegin)
		s.row = true
	case evReleaseUnclear:
		s = s.on(evReleaseFailed).mayHaveRemoved()
	case evReleaseRejected:
		// The configuration may be corrected, so this release is retried too. But if the store has also rejected every
		// Acquire, there is nothing to repair, and repeated logins could lock the account.
		s = s.on(evReleaseFailed)
		if !s.written && s.open == 0 {
			s.release = settled
		}
	}
	return s
}

// responded ends a release. That includes a Finish: a row that a late Acquire writes afterward protects nothing, so it
// must be deleted instead of locking the name for another minimum hold.
func (s ownerState) responded(next release) ownerState {
	s.release = next
	s.nextWaiter = false
	return s
}

func (s ownerState) mayHaveRemoved() ownerState {
	if s.ending == trusted {
		s.ending = removed
	}
	return s
}

// succeeded reports whether this outcome of a release means that the row was valid until this ID removed it.
func (s ownerState) succeeded(outcome event) bool {
	removedEarlier := outcome == evFoundNone && s.ending == removed
	return outcome == evReleased || removedEarlier
}

// owes reports whether the ID will need a release when it ends. An Acquire without a response may have been applied
// already.
func (s ownerState) owes() bool {
	awaitsResponse := s.phase != phaseEnded && s.open > 0
	return s.row || awaitsResponse
}

// needsCleanUp reports whether an ID that has ended may have left the row of the lock, or the next-waiter row.
func (s ownerState) needsCleanUp() bool { return s.owes() || s.nextWaiter }

// doubtful reports whether a row of this ID may exist, now or later.
func (s ownerState) doubtful() bool { return s.row || s.stray || s.open > 0 }
