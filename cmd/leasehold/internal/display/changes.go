package display

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

// Change is an event, such as a release or a takeover, that was derived from two successive reads of the store.
type Change struct {
	at       time.Time
	name     string
	text     string
	takeover bool // the previous holder had stopped renewing its lease
}

func (c Change) String() string {
	return c.at.Format(time.TimeOnly) + "  " + Plain(c.name) + "  " + c.text
}

// Tracker finds the changes between successive reads of a list. For each read, call Begin, then call See with each
// lease, and finally call Missing if the read was complete. The zero value is ready to use.
type Tracker struct {
	known   map[string]*sighting
	reading uint32
	seed    maphash.Seed
}

// sighting is what a Tracker remembers of a lease. It is kept small, because there may be millions of leases.
type sighting struct {
	owner    uint64 // a hash of the owner ID
	instance unique.Handle[string]
	expires  int64 // Unix time in microseconds
	reading  uint32
	expired  bool
	brief    bool // the TTL is so short that a renewal and a release can both fall between two reads
}

// Begin starts a new read.
func (t *Tracker) Begin() {
	if t.known == nil {
		t.known = map[string]*sighting{}
		t.seed = maphash.MakeSeed()
	}
	t.reading++
}

// See records a lease, and reports whether it has changed since the previous read.
func (t *Tracker) See(l store.Lease, now time.Time) (Change, bool) {
	s := t.known[l.Name]
	if s == nil {
		s = &sighting{}
		t.known[l.Name] = s
	}

	owner := maphash.String(t.seed, l.Owner)
	var c Change
	if s.reading == 0 || s.owner != owner {
		c = ownerChange(*s, l)
		s.owner = owner
		s.instance = unique.Make(Instance(l.Owner))
	} else if expired(l) && !s.expired {
		c.text = s.instance.Value() + " did not renew, the lease has expired"
	}

	c.at = now
	c.name = l.Name

	s.reading = t.reading
	s.expires = l.Expires.UnixMicro()
	s.expired = expired(l)
	s.brief = l.Expires.Sub(l.Renewed) <= 2*WatchInterval
	return c, c.text != ""
}

// Missing forgets the leases that were not in the current read, and returns a Change for each one that was released.
func (t *Tracker) Missing(now time.Time) (released []Change) {
	for name, s := range t.known {
		if s.reading == t.reading {
			continue
		}
		delete(t.known, name)
		if !s.expired { // an expired row was merely deleted by the store's cleanup
			released = append(released, Change{at: now, name: name, text: "released by " + s.instance.Value()})
		}
	}

	slices.SortFunc(released, func(a, b Change) int { return strings.Compare(a.name, b.name) })
	return released
}

// ownerChange describes how a name got its new owner. was is the zero value if the name is new.
func ownerChange(was sighting, is store.Lease) (c Change) {
	isNew := was.reading == 0
	takenAfterExpiry := is.Acquired.UnixMicro() >= was.expires && !was.brief

	switch {
	case isNew && expired(is):
	case jobs.IsPause(is):
		c.text = "paused by " + Instance(jobs.AsShown(is).Owner)
	case isNew:
		c.text = "taken by " + Instance(is.Owner)
	case store.IsFinished(is.Owner):
		c.text = "finished by " + Instance(is.Owner)
	case store.IsBroken(is.Owner):
		c.text = "taken from " + was.instance.Value() + " by an operator"
	case was.expired, takenAfterExpiry:
		c.takeover = true
		c.text = was.instance.Value() + " did not renew, " + Instance(is.Owner) + " took over"
	default:
		c.text = "released by " + was.instance.Value() + ", taken by " + Instance(is.Owner)
	}

	return c
}
