package watch

import (
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// A name is polled at a twentieth of the time for which it has been held, within these bounds. The delay until a
// release is noticed is therefore small compared with the wait itself.
const (
	shortest = 2 * time.Millisecond
	longest  = limits.LongestNextPause // the same as the claim's own polling, which these reads replace
)

// schedule decides when each name is read. Its methods take the current time, so it has no clock or timer of its own.
type schedule map[string]*awaited

// awaited is a name for which a claim is next in line.
type awaited struct {
	owner   string    // of the claim
	granted time.Time // when the current holder acquired the name
	refused time.Time // when the claim was last told that it is next
	seen    time.Time // when the row was last read
	slow    bool      // the claim has switched to slow polling, and its next-waiter row lasts longer
}

// interval returns the time between two reads of the name.
func (a *awaited) interval() time.Duration {
	if a.slow {
		return limits.LongestPause
	}
	return min(max(a.seen.Sub(a.granted)/20, shortest), longest)
}

// isStillNext reports whether the claim's next-waiter row can still be live.
func (a *awaited) isStillNext(now time.Time) bool {
	waited := now.Sub(a.refused)
	withinSlowTTL := a.slow && waited <= limits.LongestWaiterTTL
	return waited <= store.PlaceTTL || withinSlowTTL
}

// add records that a claim is next in line for a name that has been held for the given time. It reports whether the
// next read may now be due sooner.
func (s schedule) add(now time.Time, c store.Claim, held time.Duration) (sooner bool) {
	a := &awaited{
		owner:   c.Owner,
		granted: now.Add(-held),
		refused: now,
		seen:    now,
		slow:    limits.PollsSlowly(c.Waited, held),
	}

	old := s[c.Name]
	s[c.Name] = a
	return old == nil || a.interval() < old.interval()
}

func (s schedule) remove(c store.Claim) {
	if a := s[c.Name]; a != nil && a.owner == c.Owner {
		delete(s, c.Name)
	}
}

// due returns the names to read now. If there are none, next is the time at which to call due again.
//
// When one name is due, every name that is at least halfway through its interval is read with it. Many names therefore
// need hardly more reads than one.
func (s schedule) due(now time.Time) (names []string, next time.Time) {
	next = now.Add(limits.LongestPause)
	for name, a := range s {
		if !a.isStillNext(now) {
			delete(s, name)
			continue
		}
		if at := a.seen.Add(a.interval()); at.Before(next) {
			next = at
		}

		if now.Sub(a.seen) >= a.interval()/2 {
			names = append(names, name)
		}
	}
	if next.After(now) {
		return nil, next
	}

	if len(names) > store.MaxSurvey {
		slices.SortFunc(names, func(a, b string) int { return s[a].seen.Compare(s[b].seen) })
		names = names[:store.MaxSurvey]
	}

	for _, name := range names {
		s[name].seen = now
	}
	return names, next
}
