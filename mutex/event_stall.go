package mutex

import (
	"slices"
	"time"
)

const (
	// maxStallGap is how long a stalled name is remembered. Without a limit, two brief stalls on different days would look
	// like one long stall in an idle process.
	maxStallGap = 3 * time.Minute

	// maxStalledNames limits the memory and the work for each request in an outage, in which every name stalls.
	maxStalledNames = 32
)

// stalls tracks the names whose latest request was neither granted nor refused, for an [outageWatch].
type stalls struct {
	names     []stalledName // ordered by the field latest
	since     time.Time     // when the current stall began; valid only while it is ongoing
	grantedAt time.Time     // when the store last granted any name
}

type stalledName struct {
	name      string
	first     time.Time // when the first of its stalled requests ended
	latest    time.Time // when the last of them ended
	overtaken bool      // another name has been granted since then
}

// add records that a request has made no progress since the given time. It returns how long the whole stall has lasted.
func (s *stalls) add(name string, since time.Time) time.Duration {
	if !s.ongoing() {
		s.since = since
	}

	entry := stalledName{name: name, first: time.Now(), latest: time.Now()}
	for _, known := range s.names {
		if known.name == name && time.Since(known.latest) < maxStallGap {
			entry.first = known.first
		}
	}
	s.remove(name)
	if len(s.names) == maxStalledNames {
		s.names = s.names[1:]
	}
	s.names = append(s.names, entry)

	// Another name may have been granted while the first stalled request was in flight.
	return min(time.Since(s.since), time.Since(s.grantedAt))
}

// remove forgets a name, and also the names that have not stalled for maxStallGap.
func (s *stalls) remove(name string) {
	now := time.Now()
	s.names = slices.DeleteFunc(s.names, func(n stalledName) bool {
		return n.name == name || now.Sub(n.latest) >= maxStallGap
	})
}

// grant records a grant, which ends the stall. The other names are remembered, because their rows may still be blocked.
func (s *stalls) grant(name string) {
	s.remove(name)
	s.grantedAt = time.Now()
	for i := range s.names {
		s.names[i].overtaken = true
	}
}

// ongoing reports whether a name has stalled since the last grant, and is still without a response.
func (s *stalls) ongoing() bool {
	if len(s.names) == 0 {
		return false
	}
	last := s.names[len(s.names)-1]
	return !last.overtaken && time.Since(last.latest) < maxStallGap
}

// has reports whether the latest request for a name has stalled.
func (s *stalls) has(name string) bool {
	return slices.ContainsFunc(s.names, func(n stalledName) bool { return n.name == name })
}

// ofLatestName returns how long the name that was just added has been stalling, whatever has happened to other names.
func (s *stalls) ofLatestName() time.Duration { return time.Since(s.names[len(s.names)-1].first) }

// onlyItsRow reports whether the store has served other names while the name that was just added kept stalling. In a quiet
// service, the retries for a blocked row outnumber the grants, so they would look like an outage in the metrics.
//
// Renewals can succeed although no lock can be acquired, so they count only if a single name has stalled.
func (s *stalls) onlyItsRow(renewedAt time.Time) bool {
	servedAt := s.grantedAt
	if len(s.names) == 1 && renewedAt.After(servedAt) {
		servedAt = renewedAt
	}

	// A grant during the first stalled request proves nothing, because the outage may have begun just after that grant.
	row := s.names[len(s.names)-1]
	return servedAt.After(row.first) && time.Since(servedAt) < warnEvery
}
