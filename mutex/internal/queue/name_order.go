package queue

import (
	"math/rand/v2"
	"slices"
	"time"
)

// NameOrder decides which of several free names a process asks for first. It outlives a [Set], which ends when no
// caller waits.
type NameOrder struct {
	// Rotate makes the process prefer the name that it has held least recently, so that every name gets its turn. It is
	// false for the slots of a semaphore, which are interchangeable.
	Rotate bool

	ranks map[string]rank // by name; a name that was never tried has the zero rank
}

// rank is the sort key of a name.
type rank struct {
	preferred bool      // a slot that has worked comes first, even before those that were never tried
	at        time.Time // among the other names, the earliest comes first
}

func (r rank) compare(other rank) int {
	switch {
	case r.preferred == other.preferred:
		return r.at.Compare(other.at)
	case r.preferred:
		return -1
	default:
		return 1
	}
}

func (o *NameOrder) granted(now time.Time, name string) {
	if o.Rotate {
		o.set(name, rank{at: now})
	} else {
		o.set(name, rank{preferred: true})
	}
}

// blocked moves a name whose row seems to be blocked by a row lock behind all other names, for one TTL.
func (o *NameOrder) blocked(now time.Time, b *Bid) { o.set(b.Name, rank{at: now.Add(b.Claim.TTL)}) }

func (o *NameOrder) set(name string, r rank) {
	if o.ranks == nil {
		o.ranks = map[string]rank{}
	}
	o.ranks[name] = r
}

// sort puts names in the order in which to try them. Ties are shuffled, so that processes rarely ask for the same name.
func (o *NameOrder) sort(r *rand.Rand, names []string) {
	type turn struct {
		name string
		rank rank
	}

	// Copy the names in random order, with an inside-out Fisher-Yates shuffle.
	turns := make([]turn, len(names))
	for i, name := range names {
		at := below(r, i+1)
		turns[i] = turns[at]
		turns[at] = turn{name: name, rank: o.ranks[name]}
	}

	slices.SortFunc(turns, func(a, b turn) int { return a.rank.compare(b.rank) })
	for i, turn := range turns {
		names[i] = turn.name
	}
}
